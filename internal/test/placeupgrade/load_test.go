// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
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

// load sends operations, each once and with an ID of its own, and remembers what it was told.
type load struct {
	c *cluster
	// horizon is how far ahead reminders are set, at most.
	horizon atomic.Int64
	stopped atomic.Bool
	clients sync.WaitGroup

	mu   sync.Mutex
	sent map[string]*operation // by ID
	acks map[*harness.Node]int
}

type operation struct {
	verb, key string
	outcome   outcome
}

type outcome int

const (
	unknown      outcome = iota // it must be stored at most once
	acknowledged                // exactly once
	refused                     // not at all
)

func newLoad(c *cluster) *load {
	l := &load{c: c, sent: map[string]*operation{}, acks: map[*harness.Node]int{}}
	c.t.Cleanup(l.stop)
	return l
}

// send reports whether the operation was acknowledged. verb is write, cast or remind.
func (l *load) send(n *harness.Node, verb, key string, after time.Duration) bool {
	op := &operation{verb: verb, key: key}
	l.mu.Lock()
	id := fmt.Sprint(verb[:1], len(l.sent))
	l.sent[id] = op
	l.mu.Unlock()

	var done bool
	err := post(n, fmt.Sprintf("/%s/%s/%s?after=%dms", verb, key, id, after.Milliseconds()), &done)

	l.mu.Lock()
	defer l.mu.Unlock()
	answer, answered := errors.AsType[*harness.StatusError](err)
	switch {
	case err == nil && done:
		op.outcome = acknowledged
		l.acks[n]++
	case answered && answer.Status == http.StatusServiceUnavailable && strings.Contains(answer.Body, `"maybe":false`):
		op.outcome = refused
	case answered && answer.Status != http.StatusServiceUnavailable:
		l.c.t.Errorf("no handler returns an error, but: %v", err)
	}
	return op.outcome == acknowledged
}

// start runs clients against every node, whether it is up or not.
func (l *load) start() {
	for _, n := range l.c.Nodes {
		for range clientsPerNode {
			l.clients.Go(func() {
				for !l.stopped.Load() {
					pause := 20 * time.Millisecond
					if !l.sendRandom(n) {
						pause *= 5
					}
					<-time.After(pause) // limits the rate, and so the size of the states
				}
			})
		}
	}
}

func (l *load) sendRandom(n *harness.Node) bool {
	hot := fmt.Sprint("hot", rand.N(40))      // always awake
	sleepy := fmt.Sprint("idle", rand.N(600)) // mostly asleep
	other := []string{"treasury", "branch0", "branch1"}[rand.N(3)]
	after := rand.N(time.Duration(l.horizon.Load()))
	switch rand.N(12) {
	case 0:
		return l.send(n, "write", other, 0)
	case 1:
		return l.send(n, "cast", []string{other, sleepy}[rand.N(2)], 0)
	case 2, 3:
		return l.send(n, "cast", hot, 0)
	case 4:
		return l.send(n, "remind", hot, after)
	case 5:
		return l.send(n, "remind", sleepy, after)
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

// forEach calls f for all keys, concurrently and with all nodes in turn.
func (l *load) forEach(keys []string, f func(n *harness.Node, key string)) {
	var work sync.WaitGroup
	for w := range workers {
		work.Go(func() {
			for i := w; i < len(keys); i += workers {
				f(l.c.Nodes[i%len(l.c.Nodes)], keys[i])
			}
		})
	}
	work.Wait()
}

// awaitReminders waits until all acknowledged reminders have fired. It calls no entity, since that would wake it.
func (l *load) awaitReminders() {
	l.c.t.Helper()
	var waiting []string
	for id, op := range l.sent {
		if op.verb == "remind" && op.outcome == acknowledged {
			waiting = append(waiting, id)
		}
	}
	l.c.await(func() error {
		l.c.mu.Lock()
		defer l.c.mu.Unlock()
		if waiting = slices.DeleteFunc(waiting, func(id string) bool { return l.c.fired[id] }); len(waiting) == 0 {
			return nil
		}
		return fmt.Errorf("%d reminders have not fired, such as %s of %s", len(waiting), waiting[0], l.sent[waiting[0]].key)
	})
}

// verify reads every key and compares it with the outcomes. The clients must have stopped.
func (l *load) verify() {
	t, keys, stored := l.c.t, map[string]bool{}, map[string]int{}
	for _, op := range l.sent {
		keys[op.key] = true
	}
	var problems []string
	deadline := time.Now().Add(harness.Timeout)
	l.forEach(slices.Collect(maps.Keys(keys)), func(n *harness.Node, key string) {
		var ids []string
		err := post(n, "/read/"+key, &ids)
		for unavailable(err) && time.Now().Before(deadline) {
			err = post(n, "/read/"+key, &ids)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if err != nil {
			problems = append(problems, err.Error())
		}
		for _, id := range ids {
			if stored[id]++; l.sent[id] == nil || l.sent[id].key != key {
				problems = append(problems, fmt.Sprintf("%s has %s, which was not sent to it", key, id))
			}
		}
	})
	counts := map[string][3]int{}
	for id, op := range l.sent {
		switch n := stored[id]; {
		case n > 1, n == 0 && op.outcome == acknowledged, n == 1 && op.outcome == refused:
			told := []string{"unknown", "acknowledged", "refused"}[op.outcome]
			problems = append(problems, fmt.Sprintf("%s %s to %s (%s) is stored %d times", op.verb, id, op.key, told, n))
		}
		count := counts[op.verb]
		count[op.outcome]++
		counts[op.verb] = count
	}
	t.Logf("operations on %d keys [unknown acknowledged refused]: %v", len(keys), counts)
	if len(problems) > 0 {
		t.Errorf("%d errors, such as:\n%s", len(problems), strings.Join(problems[:min(len(problems), 20)], "\n"))
	}
}

func unavailable(err error) bool {
	answer, ok := errors.AsType[*harness.StatusError](err)
	return ok && answer.Status == http.StatusServiceUnavailable
}
