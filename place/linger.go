// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"
)

// A process that leaves its node takes its deferred replies with it, and their callers cannot always resend. So a move
// first waits for these replies, while the tenure keeps serving. If new ones keep coming, the second half of the wait
// sends the calls of their types on to the next holder. Deferred reads are not waited for: they are resent.

const (
	lingerTime = 20 * time.Second // of a move, and of a drain without a deadline
	lingerPoll = 20 * time.Millisecond
	// A reply that is still owed when the process is stopped gets what is left of the wait, within these limits. The
	// whole shard is unavailable meanwhile.
	minLastGrace = 100 * time.Millisecond
	maxLastGrace = 3 * time.Second
)

// linger is the wait of one move, or of all moves of a drain.
type linger struct {
	holdsFrom, until time.Time
	deferring        sync.Map // the deferredType of each call that was deferred meanwhile
}

type deferredType struct {
	d       *declaration
	message string
}

func newLinger(d time.Duration) *linger {
	now := time.Now()
	return &linger{holdsFrom: now.Add(d / 2), until: now.Add(d)}
}

// drainLinger leaves a quarter of a drain's time for the moves themselves.
func drainLinger(ctx context.Context) *linger {
	if deadline, ok := ctx.Deadline(); ok {
		return newLinger(time.Until(deadline) / 4 * 3)
	}
	return newLinger(lingerTime)
}

// holds reports whether a new call must wait for the next holder.
func (l *linger) holds(t deferredType) bool {
	if now := time.Now(); now.Before(l.holdsFrom) || now.After(l.until) {
		return false
	}
	_, defers := l.deferring.Load(t)
	return defers
}

// lingering returns nil unless the tenure is about to end.
func (t *tenure) lingering() *linger { return cmp.Or(t.p.linger.Load(), t.linger.Load()) }

// owedReplies has the deferred replies of a tenure that a move waits for, with the deadlines of their calls.
type owedReplies struct {
	mu      sync.Mutex // a leaf
	byTurn  map[owedReply]time.Time
	pruneAt int
}

type owedReply struct {
	a    *activation
	turn uint64
}

func (o *owedReplies) add(r owedReply, deadline time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byTurn == nil {
		o.byTurn = map[owedReply]time.Time{}
	}
	if len(o.byTurn) > o.pruneAt {
		o.prune()
	}
	o.byTurn[r] = deadline
}

func (o *owedReplies) prune() {
	now := time.Now()
	maps.DeleteFunc(o.byTurn, func(_ owedReply, deadline time.Time) bool { return deadline.Before(now) })
	o.pruneAt = 2*len(o.byTurn) + 16
}

func (o *owedReplies) remove(r owedReply) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byTurn, r)
}

// debtors returns the activations that have not given all replies.
func (o *owedReplies) debtors() map[*activation]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.prune()
	set := map[*activation]bool{}
	for r := range o.byTurn {
		set[r.a] = true
	}
	return set
}

// Defer implements turn.Gate.
func (a *activation) Defer(deadline time.Time) (turn uint64, reclaimable bool) {
	if a.work().writingCall == "" {
		return a.turn, false
	}
	if deadline.IsZero() {
		deadline = time.Now().Add(time.Hour)
	}
	a.defers.Store(true)
	a.tenure.owed.add(owedReply{a, a.turn}, deadline)
	if l := a.tenure.lingering(); l != nil {
		l.deferring.Store(deferredType{a.d, a.work().writingCall}, nil)
	}
	return a.turn, a.cause.Load().isProbe()
}

// mayLeave reports whether the tenure's processes may be stopped for a move now. Otherwise ask again after lingerPoll.
func (t *tenure) mayLeave() bool {
	if t.linger.Load() == nil {
		t.linger.CompareAndSwap(nil, newLinger(lingerTime))
	}
	if t.p.closing.Load() || !t.valid() || time.Now().After(t.lingering().until) {
		return true
	}
	for a := range t.owed.debtors() {
		if phase, _ := a.status(); phase == running && hooks.Owed(a.self) > 0 {
			return false
		}
	}
	return true
}

// whenMayLeave calls leave, which must not block, as soon as mayLeave is true.
func (t *tenure) whenMayLeave(leave func()) {
	if t.mayLeave() {
		leave()
	} else {
		time.AfterFunc(lingerPoll, func() { t.whenMayLeave(leave) })
	}
}

// replyGrace returns how long a stop waits for deferred replies.
func (a *activation) replyGrace() time.Duration {
	if l := a.tenure.lingering(); l != nil && a.defers.Load() && !a.tenure.p.closing.Load() {
		if left := time.Until(l.until); left < replyGrace || a.tenure.owed.debtors()[a] {
			return min(max(left, minLastGrace), maxLastGrace)
		}
	}
	return replyGrace
}
