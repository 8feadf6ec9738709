// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// audit is the oracle of TestFaultHistories. It follows each message, each state and each process.
//
// No message is ever handled twice, and no process handles a sender's messages out of order. Each other rule has one
// excuse, which lasts until the end of the episode: that a fault has hit the key's node, or the sender's.
type audit struct {
	t *testing.T

	mu      sync.Mutex
	sent    map[stream][]outcome
	last    map[stream]int // the number of the message that was handled last, plus one
	counts  map[string]counts
	parts   map[string]map[*banyan.Node]int // of each key: its process and its goroutines
	ignored map[*banyan.Node]bool           // killed or paused, so its parts may overlap with others

	// Of the current episode.
	victim  banyan.Atom // "" before the fault
	faulty  bool        // the victim is still down or cut off
	exposed map[string]bool
	stopped map[string]bool // keys whose state may be on its way to another node

	handled, refused, excused int
}

type outcome struct {
	err     error // of the send
	handled bool
	judged  bool // its episode is over
}

// counts is what the state of a key must have.
type counts struct{ All, ByLaterBuild int }

func newAudit(t *testing.T) *audit {
	return &audit{
		t: t, sent: map[stream][]outcome{}, last: map[stream]int{}, counts: map[string]counts{},
		parts: map[string]map[*banyan.Node]int{}, ignored: map[*banyan.Node]bool{},
		exposed: map[string]bool{}, stopped: map[string]bool{},
	}
}

func (a *audit) excuses(s stream) bool { return a.exposed[s.Key] || s.Sender == string(a.victim) }

// send numbers a message, and records the result of sending it.
func (a *audit) send(s stream, send func(number int) error) {
	a.mu.Lock()
	number := len(a.sent[s])
	a.sent[s] = append(a.sent[s], outcome{})
	a.mu.Unlock()
	err := send(number)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sent[s][number].err = err
}

// handle records a message. later is nil in the build that lacks that field.
func (a *audit) handle(c *counter, later *int, s stream, number int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sent[s][number].handled {
		a.t.Errorf("%v: message %d was handled twice", s, number)
	}
	a.sent[s][number].handled = true
	if number < c.last[s.Sender] || number < a.last[s] && !a.excuses(s) {
		a.t.Errorf("%v: message %d was handled after %d", s, number, a.last[s]-1)
	}
	c.last[s.Sender], a.last[s] = number+1, number+1

	want := a.counts[s.Key]
	if !a.exposed[s.Key] && (c.All != want.All || later != nil && *later != want.ByLaterBuild) {
		a.t.Errorf("%s: the state has %d messages, want %+v", s.Key, c.All, want)
	}
	c.All++
	want.All = c.All
	if later != nil {
		*later++
		want.ByLaterBuild = *later
	}
	a.counts[s.Key] = want
}

// start records a process, which must be the only part of its key.
func (a *audit) start(key string, node *banyan.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for other, count := range a.parts[key] {
		if count > 0 && !a.ignored[other] && !a.ignored[node] {
			a.t.Errorf("%s starts on %s next to %d processes and goroutines on %s", key, node.Name(), count, other.Name())
		}
	}
	if a.parts[key] == nil {
		a.parts[key] = map[*banyan.Node]int{}
	}
	a.parts[key][node] += 2
	if a.faulty && node.Name() == a.victim {
		a.exposed[key] = true
	}
}

// end records that a process or its goroutine has ended.
func (a *audit) end(key string, node *banyan.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.parts[key][node]--
	a.stopped[key] = true
}

// hit records a fault of a node. overlaps says that the node cannot stop its processes.
func (a *audit) hit(node *banyan.Node, overlaps bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.victim, a.faulty, a.ignored[node] = node.Name(), true, overlaps
	maps.Copy(a.exposed, a.stopped)
	for key, parts := range a.parts {
		a.exposed[key] = a.exposed[key] || parts[node] > 0
	}
}

// recovered records that a node is back, and has had the time to stop its old processes.
func (a *audit) recovered(node *banyan.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.faulty, a.ignored[node] = false, false
}

// endEpisode checks that all messages were handled. reset makes keys start with a new state.
func (a *audit) endEpisode(reset func(keys []string)) {
	a.mu.Lock()
	for s, outcomes := range a.sent {
		for number, o := range outcomes {
			outcomes[number].judged = true
			switch {
			case o.judged:
			case o.handled && o.err == nil:
				a.handled++
			case errors.Is(o.err, banyan.ErrMailboxFull) && !o.handled:
				a.refused++
			case a.excuses(s):
				a.excused++
			default:
				a.t.Errorf("%v: message %d of %d: handled %v, error %v", s, number, len(outcomes), o.handled, o.err)
			}
		}
	}
	var lost []string
	for key, exposed := range a.exposed {
		if exposed {
			lost = append(lost, key)
			delete(a.counts, key)
		}
	}
	a.mu.Unlock()
	reset(lost)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.victim, a.faulty = "", false
	a.exposed, a.stopped = map[string]bool{}, map[string]bool{}
}

// counted is the state of a key in either build.
type counted interface {
	fields() (c *counter, later *int)
}

// counter is the state of the earlier build.
type counter struct {
	All int

	audit *audit         `place:"-"`
	key   string         `place:"-"`
	last  map[string]int `place:"-"` // as audit.last, by sender
}

func (c *counter) fields() (*counter, *int) { return c, nil }

func (c *counter) Terminate(self *banyan.Self, _ error) { c.audit.end(c.key, self.Node()) }

type counterV2 struct {
	counter
	ByLaterBuild int
}

func (c *counterV2) fields() (*counter, *int) { return &c.counter, &c.ByLaterBuild }

// construct is the constructor of both builds. It is slow, and starts a goroutine that is slow to return.
func (a *audit) construct(self *banyan.Self, key string, laterBuild bool) counted {
	node, lag := self.Node(), time.Duration(key[len(key)-1]%3)*300*time.Millisecond
	pass(lag)
	a.start(key, node)
	self.Go(func(ctx context.Context) error {
		<-ctx.Done()
		pass(lag)
		a.end(key, node)
		return nil
	})
	c := counter{audit: a, key: key, last: map[string]int{}}
	if laterBuild {
		return &counterV2{counter: c}
	}
	return &c
}

// numbered is a message whose handler takes For.
type numbered struct {
	Sender string
	Number int
	For    time.Duration
}

func (m numbered) Cast(state counted, _ *banyan.Self) error {
	pass(m.For)
	c, later := state.fields()
	c.audit.handle(c, later, stream{m.Sender, c.key}, m.Number)
	return nil
}

// numberedCall is answered by a goroutine if Deferred is set.
type numberedCall struct {
	Message  numbered
	Deferred bool
}

func (m numberedCall) Call(state counted, self *banyan.Self) (bool, error) {
	if m.Deferred {
		later := banyan.Defer[bool](self)
		self.Go(func(context.Context) error {
			pass(100 * time.Millisecond)
			_ = later.Reply(true) // its caller checks that
			return nil
		})
	}
	return true, m.Message.Cast(state, self)
}

func init() {
	banyan.RegisterCast[numbered]("%numbered")
	banyan.RegisterCall[numberedCall]("%numbered_call")
}
