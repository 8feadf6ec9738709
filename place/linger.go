// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A process that leaves its node takes its deferred replies with it, and their callers cannot always resend. So a move
// first waits for these replies, while the tenure keeps serving. If new ones keep coming, the calls of their types wait
// for the next holder from half of that time on. Types with quick replies are spared while an overdue reply, such as
// that of a long poll, keeps the tenure here anyway.
//
// However late it is deferred, a reply gets the process's shutdown time, unless a drain would miss its deadline. The
// tenure serves during that time too, if it has not begun to stop: see activation.awaitReplies for the rest.
//
// A move waits for a read that can be resent only if it was deferred before the move, and only for the shutdown time.

const (
	lingerTime = 20 * time.Second // of a move, and of a drain without a deadline
	lingerPoll = 20 * time.Millisecond
	// overdueValid is how long linger.overdueAt counts. Each poll renews it.
	overdueValid = 5 * lingerPoll
	// minReplyGrace replaces replyGrace once the wait is over.
	minReplyGrace = 100 * time.Millisecond
	// drainReserve is the end of a drain's time that no reply gets, if that is less than a quarter.
	drainReserve = 2 * time.Second
)

// linger is the wait of one move, or of all moves of a drain.
type linger struct {
	began, holdsFrom, until time.Time
	cutoff                  time.Time // after which no reply is waited for; zero unless a drain has a deadline
	deferring               sync.Map  // *replyRecord by deferredType, for the calls that were deferred meanwhile
	// overdueAt is when a move last waited for a reply that has had its shutdown time, or nil.
	overdueAt atomic.Pointer[time.Time]
}

// replyRecord says whether replies of one type have come within the shutdown time, and after it.
type replyRecord struct{ inTime, overdue atomic.Bool }

type deferredType struct {
	d       *declaration
	message string
}

func newLinger(d time.Duration) *linger {
	now := time.Now()
	return &linger{began: now, holdsFrom: now.Add(d / 2), until: now.Add(d)}
}

// drainLinger leaves a quarter of a drain's time for the moves themselves.
func drainLinger(ctx context.Context) *linger {
	deadline, ok := ctx.Deadline()
	if !ok {
		return newLinger(lingerTime)
	}
	quarter := time.Until(deadline) / 4
	l := newLinger(3 * quarter)
	l.cutoff = deadline.Add(-min(quarter, drainReserve))
	return l
}

// limit returns t, or the cutoff if that is earlier. l may be nil.
func (l *linger) limit(t time.Time) time.Time {
	if l != nil && !l.cutoff.IsZero() && l.cutoff.Before(t) {
		return l.cutoff
	}
	return t
}

// awaits returns until when a tenure keeps serving for a reply. asked is when its own move began, which in a drain may
// be after l.until. step is the process's stepTime.
func (l *linger) awaits(d debt, asked time.Time, step time.Duration) time.Time {
	own := l.limit(d.deferredAt.Add(step))
	switch {
	case d.resentRead && d.deferredAt.After(l.began):
		return time.Time{}
	case d.resentRead:
		return own
	case d.deferredAt.After(later(l.until, asked)): // or new replies could keep it here for ever
		return time.Time{}
	}
	return later(l.until, own)
}

// spares reports whether there is no need yet to hold the calls of a type.
func (l *linger) spares(r *replyRecord, now time.Time) bool {
	at := l.overdueAt.Load()
	blocked := at != nil && now.Sub(*at) < overdueValid && now.Before(l.until)
	return blocked && r.inTime.Load() && !r.overdue.Load()
}

// holds reports whether a new call must wait for the next holder.
func (t *tenure) holds(call deferredType) bool {
	l := t.lingering()
	if l == nil {
		return false
	}
	record, defers := l.deferring.Load(call)
	switch now := time.Now(); {
	case !defers:
		return false
	case t.closed.Load():
		return true
	case now.Before(l.holdsFrom):
		return false
	case t.linger.Load() == nil && now.After(l.until.Add(lingerTime)): // the drain may never get to this tenure
		return false
	default:
		return !l.spares(record.(*replyRecord), now)
	}
}

// lingering returns nil unless the tenure is about to end.
func (t *tenure) lingering() *linger { return cmp.Or(t.p.linger.Load(), t.linger.Load()) }

// owedReplies has the replies to users' calls that the activations of a tenure have deferred.
type owedReplies struct {
	mu sync.Mutex // a leaf
	of map[*activation]*debts
}

// debts are those of one activation. They are never empty.
type debts struct {
	byTurn  map[uint64]debt
	pruneAt int // the number above which the expired ones are dropped
}

// debt is a deferred reply.
type debt struct {
	deferredAt time.Time
	deadline   time.Time // of its call
	resentRead bool
	record     *replyRecord // nil unless it was deferred during a move
}

func (o *owedReplies) add(a *activation, turn uint64, d debt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.of == nil {
		o.of = map[*activation]*debts{}
	}
	owed := o.of[a]
	if owed == nil {
		owed = &debts{byTurn: map[uint64]debt{}}
		o.of[a] = owed
	}
	if len(owed.byTurn) > owed.pruneAt {
		maps.DeleteFunc(owed.byTurn, func(_ uint64, old debt) bool { return old.deadline.Before(d.deferredAt) })
		owed.pruneAt = 2*len(owed.byTurn) + 16
	}
	owed.byTurn[turn] = d
}

// remove is called when a reply has been given.
func (o *owedReplies) remove(a *activation, turn uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	owed := o.of[a]
	if owed == nil {
		return
	}
	switch d := owed.byTurn[turn]; {
	case d.record == nil:
	case time.Since(d.deferredAt) > a.stepTime():
		d.record.overdue.Store(true)
	default:
		d.record.inTime.Store(true)
	}
	delete(owed.byTurn, turn)
	if len(owed.byTurn) == 0 {
		delete(o.of, a)
	}
}

func (o *owedReplies) removeAll(a *activation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.of, a)
}

// debtors returns the activations that have not given all replies.
func (o *owedReplies) debtors() []*activation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.of))
}

// open returns the debts of a whose calls have not expired.
func (o *owedReplies) open(a *activation, now time.Time) []debt {
	o.mu.Lock()
	defer o.mu.Unlock()
	owed := o.of[a]
	if owed == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(maps.Values(owed.byTurn)), func(d debt) bool { return d.deadline.Before(now) })
}

// isResent reports whether the caller repeats a call with this stamp if the process exits.
func (a *activation) isResent(stamp string) bool {
	if stamp == "" {
		return false
	}
	if a.d.saving == transactional && a.asTarget().hasRows() {
		return true
	}
	s, err := parseStamp(stamp)
	return err == nil && s.idempotent
}

// Defer implements turn.Gate.
func (a *activation) Defer(deadline time.Time) (turn uint64, reclaimable bool) {
	w := a.work()
	if w.userCall == "" {
		return a.turn, false
	}
	now := time.Now()
	if deadline.IsZero() {
		deadline = now.Add(time.Hour)
	}
	d := debt{deferredAt: now, deadline: deadline, resentRead: a.isResent(w.readStamp)}
	if l := a.tenure.lingering(); l != nil && !d.resentRead {
		record, _ := l.deferring.LoadOrStore(deferredType{a.d, w.userCall}, new(replyRecord))
		d.record = record.(*replyRecord)
	}
	a.defers.Store(true)
	a.noteLastingWork()
	a.tenure.owed.add(a, a.turn, d)
	return a.turn, w.writingCall != "" && a.cause.Load().isProbe()
}

// forgetReplies leaves the replies that are owed now only the grace of a stop.
func (a *activation) forgetReplies() {
	if a.defers.Load() {
		a.tenure.owed.removeAll(a)
	}
}

// mayLeave reports whether the tenure's processes may be stopped for a move now. Otherwise ask again after lingerPoll.
func (t *tenure) mayLeave() bool {
	own := t.linger.Load()
	if own == nil {
		own = newLinger(lingerTime)
		t.linger.Store(own)
	}
	if t.p.closing.Load() || !t.valid() {
		return true
	}
	l, now, may := t.lingering(), time.Now(), true
	for _, a := range t.owed.debtors() {
		if phase, _ := a.status(); phase != running || hooks.Owed(a.self) == 0 {
			continue
		}
		step := a.stepTime()
		for _, d := range t.owed.open(a, now) {
			if !now.Before(l.awaits(d, own.began, step)) {
				continue
			}
			if now.Sub(d.deferredAt) > step {
				l.overdueAt.Store(&now)
				return false
			}
			may = false
		}
	}
	return may
}

// whenMayLeave calls leave, which must not block, as soon as mayLeave is true.
func (t *tenure) whenMayLeave(leave func()) {
	if t.mayLeave() {
		leave()
	} else {
		time.AfterFunc(lingerPoll, func() { t.whenMayLeave(leave) })
	}
}

// replyGrace returns how long a stop waits for deferred replies, however old they are.
func (a *activation) replyGrace() time.Duration {
	if l := a.tenure.lingering(); l != nil && a.defers.Load() && !a.tenure.p.closing.Load() {
		return min(max(time.Until(l.until), minReplyGrace), replyGrace)
	}
	return replyGrace
}

// replyTimeLeft returns how much longer a stop waits for deferred replies, or 0.
func (a *activation) replyTimeLeft() (left time.Duration) {
	l, now := a.tenure.lingering(), time.Now()
	for _, d := range a.tenure.owed.open(a, now) {
		if !d.resentRead {
			until := l.limit(d.deferredAt.Add(a.stepTime()))
			left = max(left, min(until.Sub(now), d.deadline.Sub(now)))
		}
	}
	return left
}
