// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	workers        = 32 // that write the cold keys and read all keys
	clientsPerNode = 4
)

// load sends operations, each with an ID of its own, and records their outcomes.
type load struct {
	c *cluster
	// horizon is how far ahead reminders and other delayed work are set, at most.
	horizon atomic.Int64
	stopped atomic.Bool
	clients sync.WaitGroup

	mu    sync.Mutex
	sent  []*operation
	keyed []*operation // those of sent that have an idempotency key
	acks  map[*harness.Node]int
}

// operation is the request POST /VERB/KEY/ID?QUERY. It is sent once, unless it is keyed.
type operation struct {
	verb, key, id string
	query         url.Values
	effects       []entry // what it adds to ledgers

	// Guarded by load.mu:
	outcome outcome
	reply   int // of a keyed operation whose outcome is known
}

// entry is an ID in the ledger with the given key.
type entry struct{ key, id string }

type outcome int

const (
	unknown      outcome = iota // it must be stored at most once
	acknowledged                // exactly once
	refused                     // not at all
)

func (o outcome) String() string { return []string{"unknown", "acknowledged", "refused"}[o] }

func newLoad(c *cluster) *load {
	l := &load{c: c, acks: map[*harness.Node]int{}}
	c.t.Cleanup(l.stop)
	return l
}

// newOperation records an operation that adds its ID to the ledger of key.
func (l *load) newOperation(verb, key string, after time.Duration) *operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := fmt.Sprint(verb[:1], len(l.sent))
	op := &operation{verb: verb, key: key, id: id, effects: []entry{{key, id}}}
	op.query = url.Values{"after": {fmt.Sprint(after.Milliseconds(), "ms")}}
	l.sent = append(l.sent, op)
	return op
}

// expect adds an effect: the operation's ID, with a suffix, in the ledger of key.
func (op *operation) expect(key, suffix string) {
	op.effects = append(op.effects, entry{key, op.id + suffix})
}

func (op *operation) path() string {
	return fmt.Sprintf("/%s/%s/%s?%s", op.verb, op.key, op.id, op.query.Encode())
}

// delay returns a random duration within the horizon.
func (l *load) delay() time.Duration { return rand.N(time.Duration(l.horizon.Load())) }

// send sends an operation without an idempotency key, and reports whether it was acknowledged.
func (l *load) send(n *harness.Node, verb, key string, after time.Duration) bool {
	op := l.newOperation(verb, key, after)
	var done bool
	err := post(n, op.path(), &done)
	l.checkStatus(err)

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil && done:
		op.outcome = acknowledged
		l.acks[n]++
	case unavailable(err) && strings.Contains(err.Error(), `"maybe":false`):
		op.outcome = refused
	}
	return op.outcome == acknowledged
}

// sendKeyed sends or repeats an operation whose ID is its idempotency key. The reply is the length of its ledger, so
// a second run would give another one, or 0 for a refusal.
func (l *load) sendKeyed(n *harness.Node, op *operation) error {
	var reply int
	err := post(n, op.path(), &reply)
	l.checkStatus(err)
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.acks[n]++
	switch {
	case op.outcome != unknown:
		if reply != op.reply {
			l.c.t.Errorf("%s got the reply %d, and its repeat on %s got %d", op.path(), op.reply, n.Name, reply)
		}
	case reply == 0:
		op.outcome = refused
	default:
		op.outcome = acknowledged
		op.reply = reply
	}
	return nil
}

// checkStatus fails the test if a node has responded with an error that is not temporary.
func (l *load) checkStatus(err error) {
	if _, answered := errors.AsType[*harness.StatusError](err); answered && !unavailable(err) {
		l.c.t.Errorf("no handler returns an error, but: %v", err)
	}
}

// start runs clients against every node, whether it is up or not. The pause between the operations of a client limits
// the rate, and so the size of the states.
func (l *load) start(pause time.Duration, send func(*harness.Node) bool) {
	for _, n := range l.c.Nodes {
		for range clientsPerNode {
			l.clients.Go(func() {
				for !l.stopped.Load() {
					if send(n) {
						<-time.After(pause)
					} else {
						<-time.After(max(pause, 100*time.Millisecond))
					}
				}
			})
		}
	}
}

// sendBasic sends a random operation that 6fe7244 supports.
func (l *load) sendBasic(n *harness.Node) bool {
	hot := fmt.Sprint("hot", rand.N(40))      // always awake
	sleepy := fmt.Sprint("idle", rand.N(600)) // mostly asleep
	other := []string{"treasury", "branch0", "branch1"}[rand.N(3)]
	switch rand.N(12) {
	case 0:
		return l.send(n, "write", other, 0)
	case 1:
		return l.send(n, "cast", []string{other, sleepy}[rand.N(2)], 0)
	case 2, 3:
		return l.send(n, "cast", hot, 0)
	case 4:
		return l.send(n, "remind", hot, l.delay())
	case 5:
		return l.send(n, "remind", sleepy, l.delay())
	case 6, 7:
		return l.send(n, "write", sleepy, 0)
	default:
		return l.send(n, "write", hot, 0)
	}
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.clients.Wait()
}

// awaitProgress waits until each of the nodes has acknowledged further operations.
func (l *load) awaitProgress(nodes ...*harness.Node) {
	l.c.t.Helper()
	const further = 150
	l.mu.Lock()
	before := maps.Clone(l.acks)
	l.mu.Unlock()
	l.c.await(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, n := range nodes {
			if got := l.acks[n] - before[n]; got < further {
				return fmt.Errorf("%s has acknowledged only %d further operations", n.Name, got)
			}
		}
		return nil
	})
}

// forEach calls f for all items, concurrently and with all nodes in turn.
func forEach[T any](c *cluster, items []T, f func(*harness.Node, T)) {
	var work sync.WaitGroup
	for w := range workers {
		work.Go(func() {
			for i := w; i < len(items); i += workers {
				f(c.Nodes[i%len(c.Nodes)], items[i])
			}
		})
	}
	work.Wait()
}

// awaitReminders waits until all acknowledged reminders have fired. It calls no entity, since that would wake it.
func (l *load) awaitReminders() {
	l.c.t.Helper()
	waiting := slices.Clone(l.sent)
	l.c.await(func() error {
		waiting = slices.DeleteFunc(waiting, func(op *operation) bool {
			return op.verb != "remind" || op.outcome != acknowledged || l.c.occurrences("fired", op.id) != nil
		})
		if len(waiting) == 0 {
			return nil
		}
		return fmt.Errorf("%d reminders have not fired, such as %s of %s", len(waiting), waiting[0].id, waiting[0].key)
	})
}

// ledgers has the IDs of each key, in the order in which they were added.
type ledgers map[string][]string

// read returns the ledgers that operations may have changed.
func (l *load) read() (ledgers, error) {
	stored := ledgers{}
	for _, op := range l.sent {
		for _, e := range op.effects {
			stored[e.key] = nil
		}
	}
	var failure error
	deadline := time.Now().Add(harness.Timeout)
	forEach(l.c, slices.Collect(maps.Keys(stored)), func(n *harness.Node, key string) {
		var ids []string
		err := post(n, "/read/"+key, &ids)
		for unavailable(err) && time.Now().Before(deadline) {
			err = post(n, "/read/"+key, &ids)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		stored[key] = ids
		failure = cmp.Or(failure, err)
	})
	return stored, failure
}

// A check returns the problems that it finds in the ledgers, or in what must agree with them.
type check func(*load, ledgers) []string

// verify compares all ledgers with the outcomes, and runs further checks. The clients must have stopped.
func (l *load) verify(checks []check) error {
	stored, err := l.read()
	if err != nil {
		return err
	}
	problems := l.checkEffects(stored)
	for _, check := range checks {
		problems = append(problems, check(l, stored)...)
	}
	if len(problems) > 0 {
		return fmt.Errorf("%d errors, such as:\n%s", len(problems), strings.Join(problems[:min(len(problems), 20)], "\n"))
	}
	return nil
}

// checkEffects finds entries that are lost, doubled, or not the effect of any operation.
func (l *load) checkEffects(stored ledgers) (problems []string) {
	counts := map[entry]int{}
	for key, ids := range stored {
		for _, id := range ids {
			counts[entry{key, id}]++
		}
	}
	for _, op := range l.sent {
		for _, e := range op.effects {
			if n := counts[e]; n > 1 || n == 0 && op.outcome == acknowledged || n == 1 && op.outcome == refused {
				problems = append(problems, fmt.Sprintf("%s (%s): %s has %s %d times", op.path(), op.outcome, e.key, e.id, n))
			}
			delete(counts, e)
		}
	}
	for e := range counts {
		problems = append(problems, fmt.Sprintf("%s has %s, which was not sent to it", e.key, e.id))
	}
	return problems
}

func (l *load) logOutcomes() {
	counts := map[string][3]int{}
	for _, op := range l.sent {
		count := counts[op.verb]
		count[op.outcome]++
		counts[op.verb] = count
	}
	l.c.t.Logf("operations [unknown acknowledged refused]: %v", counts)
}

func unavailable(err error) bool {
	answer, ok := errors.AsType[*harness.StatusError](err)
	return ok && answer.Status == http.StatusServiceUnavailable
}
