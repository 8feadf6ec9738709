// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// A read of a key that has nothing stored needs no process of its own. A shard lends it one that it keeps:
//
//  1. The stand-in takes the place of the key's activation, so that other messages to the key wait.
//  2. It looks the key up, and runs the constructor for it.
//  3. The caller gets its PID, and the stand-in handles that one call, if it is read-only.
//
// Until then it may give the key back, which then starts as usual. A stand-in saves nothing, and nothing but its reply
// leaves it. If the constructor or the handler tries a call, a cast, a write or a goroutine, the stand-in is killed
// before that takes effect. If they have set a timer or looked at their PID, it exits without a reply. Either way the
// caller resends, as after a crash. To make that rare, a type of message goes to stand-ins only after a visit has shown
// that it does none of this, and never again once it has.

const (
	// maxStandIns is how many reads of one shard may be with stand-ins at a time.
	maxStandIns = 4
	// maxLoan is how long a stand-in may keep other messages to its key waiting. It has no mailbox for them.
	maxLoan = time.Second
)

var errNeedsProcess = errors.New("the read needs a process of its own")

// absentReads is what a node has learned about the reads of a kind's absent keys.
type absentReads struct {
	// plain says for a type of message whether stand-ins may handle it. False is final, and applies to all types under
	// the name "", which stands for the constructor.
	plain sync.Map
	// likely says that the last visit has found its key absent. Otherwise a stand-in would only look it up in vain.
	likely atomic.Bool
}

func (r *absentReads) note(message string, plain bool) {
	if plain {
		r.plain.LoadOrStore(message, true)
	} else {
		r.plain.Store(message, false)
	}
}

func (r *absentReads) suitStandIn(message string) bool {
	if message == "" || !r.likely.Load() {
		return false
	}
	plain, _ := r.plain.Load(message)
	constructor, _ := r.plain.Load("")
	return plain == true && constructor == true
}

// standInQuery returns the type of a call if a stand-in could take it, and otherwise "".
func (l *localKind) standInQuery(q turn.Query) string {
	// Only numbered calls are resent, and need no receipt for a read. An absent key may still have log entries to hide.
	if !q.MayBeReadOnly || q.Stamp == "" || q.Stamp[0] != byte(stampNumbered) || !l.visited() || len(l.kind.d.logs) > 0 {
		return ""
	}
	if !l.absent.suitStandIn(q.Type) {
		return ""
	}
	return q.Type
}

// standIn is a process that answers for absent keys, and the goroutine that prepares it.
type standIn struct {
	s        *shard
	a        *activation
	requests chan readRequest // has capacity for the one that the shard may send
	turns    chan bool        // the result of an awaited turn: the stand-in is ready for the call, or has handled it
	stopped  chan struct{}    // closed when a has stopped

	loan     atomic.Pointer[loan] // for which the user's code runs
	reserved atomic.Bool          // a caller has the PID, and its call has not begun

	// These belong to the process's turns.
	awaited bool   // the goroutine waits for the end of the open turn
	ready   bool   // its result
	stamp   string // of its call, or ""
}

// loan is the key that a stand-in has, and the type of its message. That is "" until the constructor has returned.
type loan struct{ key, message string }

type readRequest struct {
	e   *entity
	key string
	waiter
}

// lendStandIn gives a visit to a stand-in, and reports whether it could.
func (s *shard) lendStandIn(e *entity, w waiter) bool {
	untouched := e.a == nil && e.agenda == nil && len(e.waiting) == 0 && !e.woken
	if !untouched || s.collecting || s.leaving != nil || !s.local.absent.suitStandIn(w.Query) {
		return false
	}
	var r *standIn
	switch idle := len(s.idleStandIns); {
	case idle > 0:
		r, s.idleStandIns = s.idleStandIns[idle-1], s.idleStandIns[:idle-1]
	case s.standIns < maxStandIns:
		r = s.startStandIn()
	default:
		return false
	}
	e.a, e.began = r.a, e.used
	s.live++
	r.requests <- readRequest{e, e.key, w}
	return true
}

func (s *shard) startStandIn() *standIn {
	r := &standIn{s: s, requests: make(chan readRequest, 1), turns: make(chan bool, 1), stopped: make(chan struct{})}
	owner := &activator{tenure: s.tenure, d: s.kind.d, format: s.local.format, standIn: r}
	owner.onStopped = func(*activation) { close(r.stopped) }
	r.a = owner.activate(s.kind.d.name+" (absent keys)", nil)
	r.a.key = "?" // it is no singleton
	r.a.frozen = true
	r.loan.Store(&loan{})
	s.standIns++
	s.self.Go(r.run)
	return r
}

// recallStandIn is called while something waits for an entity that is not ready.
func (s *shard) recallStandIn(e *entity) {
	if e.a.standIn == nil {
		return
	}
	if wait := time.Until(e.began.Add(maxLoan)); wait > 0 {
		s.checkIn(e, wait)
	} else {
		e.a.standIn.giveUp()
	}
}

// readEnded takes a stand-in back. If the caller has not been answered, the key starts for it.
func (s *shard) readEnded(r *standIn, q readRequest, answered, reusable bool) {
	if reusable {
		s.idleStandIns = append(s.idleStandIns, r)
	} else {
		s.standIns--
	}
	e := q.e
	e.a = nil
	s.live--
	if !answered {
		e.waiting = append([]waiter{q.waiter}, e.waiting...)
	}
	if s.tenure.valid() { // else the shard is about to be killed
		s.advance(e)
		s.leaveIfEmpty()
	}
}

// run serves requests until the process has stopped, or the shard exits.
func (r *standIn) run(ctx context.Context) error {
	if _, err := r.a.d.spawnBlank(r.s.p.node, hooks.WithGate(r.a)); err != nil {
		r.a.Exit(err)
	}
	defer r.a.kill() // the shard may have exited before the process started
	timer := time.NewTimer(visitWait)
	defer timer.Stop()
	for {
		var q readRequest
		select {
		case q = <-r.requests:
		case <-ctx.Done():
			return nil
		}
		answered := r.prepare(ctx, q.key, timer) && r.serve(q, timer)
		phase, _ := r.a.status()
		reusable := phase == running
		if !reusable {
			<-r.stopped // until then, it may run code for the key
		}
		r.s.do(func() { r.s.readEnded(r, q, answered, reusable) })
		if !reusable {
			return nil
		}
	}
}

// prepare reports whether the key is absent, and the process has its initial state.
func (r *standIn) prepare(ctx context.Context, key string, timer *time.Timer) bool {
	if phase, _ := r.a.status(); phase != running {
		return false
	}
	_, record, err := r.a.tenure.store.Load(ctx, key)
	if err != nil || record.Exists {
		r.s.local.absent.likely.Store(false)
		return false
	}
	r.loan.Store(&loan{key: key})
	hooks.Do(r.a.self, r.construct)
	var timeout <-chan time.Time
	if limit := r.a.d.startTimeout; limit > 0 {
		timer.Reset(limit)
		timeout = timer.C
	}
	select {
	case ready := <-r.turns:
		return ready
	case <-timeout:
		r.a.kill()
	case <-r.stopped:
	}
	return false
}

// construct runs as a turn. If the constructor fails, the key's own start reports that.
func (r *standIn) construct() {
	a := r.a
	r.awaited, r.ready, r.stamp = true, false, ""
	a.message, a.state, a.saved = "", nil, nil
	state, err := a.d.construct(a.self)
	a.readOnly = true
	if err != nil {
		return
	}
	hooks.SetState(a.self, state)
	r.ready = a.restore(state) == nil && (a.saved.empty() || r.s.local.startsAlike(a.saved))
}

// serve gives the caller the PID, and returns when its call has ended. It reports false if it has given it nothing.
func (r *standIn) serve(q readRequest, timer *time.Timer) bool {
	phase, pid := r.a.status()
	if phase != running {
		return false
	}
	r.loan.Store(&loan{q.key, q.Query})
	r.reserved.Store(true)
	_ = q.reply.Reply(pid) // the caller may have given up
	timer.Reset(visitWait)
	for {
		select {
		case <-r.turns:
			return true
		case <-r.stopped:
			return true
		case <-timer.C:
			if r.reserved.Swap(false) { // the call may still come, and must not be taken for that of another key
				r.a.stop(time.Time{})
			}
		}
	}
}

// admits reports whether the stand-in handles a new call. If not, the caller asks the shard again.
func (r *standIn) admits(m turn.Message) bool {
	if !r.reserved.Swap(false) {
		return false
	}
	if !m.ReadOnly { // it depends on the value of the message
		r.s.local.absent.note(m.Type, false)
		r.turns <- false
		return false
	}
	r.awaited, r.ready, r.stamp = true, true, m.Stamp
	return true
}

// giveUp kills a stand-in whose turn needs a process of its own, and reports whether r is one at all. Any goroutine may
// call it.
func (r *standIn) giveUp() bool {
	if r == nil {
		return false
	}
	r.s.local.absent.note(r.loan.Load().message, false)
	r.a.kill()
	return true
}

// Detach implements turn.Gate.
func (a *activation) Detach() (allowed bool) { return !a.standIn.giveUp() }

// key is Key for a stand-in. Another goroutine may be left from the read of another key, so it gets "", as it would
// after the exit of a process.
func (r *standIn) key(self *banyan.Self) string {
	if hooks.LastSender(self) == nil {
		r.giveUp()
		return ""
	}
	return r.loan.Load().key
}

// turnID returns what TurnID would for the call in the key's own process.
func (r *standIn) turnID() string {
	s, _ := parseStamp(r.stamp) // an invalid one has no other run
	return turnIDOf(r.s.kind.entityName(r.loan.Load().key), s.receiptID())
}

// endTurn is End for a stand-in.
func (r *standIn) endTurn(o turn.Outcome) error {
	a, awaited := r.a, r.awaited
	r.awaited = false
	var exit error
	if o.Crash == nil && awaited && (hooks.TakeExposed(a.self) || !hooks.Inert(a.self)) {
		exit = banyan.Shutdown(errNeedsProcess)
		o.Crash = exit
	}
	if awaited && (exit != nil || banyan.Abnormal(o.Crash)) {
		r.s.local.absent.note(a.message, false)
	}
	if err := a.endTurn(o); err != nil || o.Crash != nil || a.self.Ending() {
		return cmp.Or(exit, err) // the goroutine waits for the exit
	}
	if awaited {
		r.turns <- r.ready
	}
	return nil
}
