// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
)

// A first read waits for the key's constructor. If that constructor waits for the reader, the defaults cannot exist
// before the read returns. So a reader tells the shard which processes wait for it: its caller, the callers of an
// entity that it is starting, theirs, and so on. Its query names the nearest ones. The rest may be on other nodes, or
// begin to wait later, so it searches for them while it waits.

const (
	firstCycleProbe = 20 * time.Millisecond
	lastCycleProbe  = 320 * time.Millisecond
	maxAwaitedBy    = 128
)

var errConstructorWaits = errors.New("the constructor waits for this read")

// readerChain is the process that reads, followed by processes that wait for it. It is empty outside of a process.
type readerChain []banyan.PID

// handlerChain returns the chain of a running handler. a is nil unless the process is placed.
func handlerChain(self *banyan.Self, a *activation) readerChain {
	var chain readerChain
	if a != nil {
		chain = readerChain{a.pid} // Self.PID would count as exposing it
	} else {
		chain = readerChain{self.PID()}
	}
	if caller := self.Caller(); !caller.IsZero() {
		chain = append(chain, caller)
	}
	return chain
}

// startWaiter is a process that waits for the start of an entity, or zero.
type startWaiter struct {
	pid      banyan.PID
	deadline time.Time // zero if it has none
}

func (m defaultsQuery) waiter() (w startWaiter) {
	if len(m.Chain) > 0 {
		w.pid = m.Chain[0]
	}
	if m.Timeout > 0 {
		w.deadline = time.Now().Add(m.Timeout)
	}
	return w
}

func (w startWaiter) hasGivenUp() bool { return !w.deadline.IsZero() && !time.Now().Before(w.deadline) }

func (c readerChain) hasConstructor(a *activation) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.started && slices.Contains(c, a.pid)
}

// awaitCycle returns errConstructorWaits once the constructor of key waits for the reader, or nil when ctx is done.
func (l *localKind) awaitCycle(ctx context.Context, key string, reader readerChain) error {
	for probes := 1; ; probes++ {
		if !backoff.Sleep(ctx, backoff.Nth(probes-1, firstCycleProbe, lastCycleProbe)) {
			return nil
		}
		probe := defaultsQuery{Key: key, Chain: hooks.Waiters(ctx, reader), Probe: true}
		if waits, _ := callShard(ctx, l.shardOf(key), probe); waits { // the read itself reports a failure
			return errConstructorWaits
		}
	}
}

// StartAwaitedBy returns the processes that wait for the constructor.
func (a *activation) StartAwaitedBy() (pids []banyan.PID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.awaitedBy = slices.DeleteFunc(a.awaitedBy, startWaiter.hasGivenUp)
	for _, w := range a.awaitedBy {
		pids = append(pids, w.pid)
	}
	return pids
}

// noteWaiter records that a process waits for the entity's start.
func (e *entity) noteWaiter(w startWaiter) {
	if w.pid.IsZero() || e.a == nil {
		return
	}
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if !e.a.started && len(e.a.awaitedBy) < maxAwaitedBy {
		e.a.awaitedBy = append(e.a.awaitedBy, w)
	}
}

// noteWaiters calls noteWaiter for all that wait when an activation begins.
func (e *entity) noteWaiters() {
	for _, w := range e.waiting {
		e.noteWaiter(startWaiter{w.from, w.deadline})
	}
	for _, d := range e.todo().deletions {
		e.noteWaiter(d.from)
	}
}
