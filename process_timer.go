// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"sync"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Timer sends a message to its process later, or again and again. It ends with the process.
//
// In a handler of a process that package place saves with each turn, starting or stopping a timer is part of the turn:
// the timer does not fire before the turn has committed, and a rollback undoes the start or the stop.
type Timer struct {
	p     *Self
	every time.Duration // 0: once
	m     any
	typed func() (envelope, error) // in place of m, with rec
	rec   *record
	// inherited: it was a timer of another process.
	inherited bool

	mu      sync.Mutex
	due     int64 // on the node's clock
	stopped bool
	fired   bool // its time has come, although its message may not be queued yet
	timerHold

	position int // in its queue, plus one; 0 if it is not queued. Guarded by timerQueue.mu
}

// SendAfter delivers m to this process (to Info, or Receive) after d. Timers pass the mailbox's bounds.
func (p *Self) SendAfter(d time.Duration, m any) *Timer {
	return (&Timer{p: p, m: m}).begin(d)
}

// Every delivers m to this process after each d, which must be positive. When the process is slower than that, ticks
// are not piled up: the next one is sent once the last one has been taken.
func (p *Self) Every(d time.Duration, m any) *Timer {
	return (&Timer{p: p, m: m, every: max(d, 1)}).begin(d)
}

// CastAfter casts m to the process itself after d: self-addressed work, checked by the compiler. It copies m
// before it returns, and panics if it cannot, or if self is not a server with the state S.
// In an entity, register m with [RegisterCast], or a pending cast cannot follow the entity to another node.
func CastAfter[S any, M Note[S]](self *Self, d time.Duration, m M) *Timer {
	rec := castRecord[S, M]()
	return castAfter(self, d, rec, pack(&rec.msg, m))
}

func castAfter(self *Self, d time.Duration, rec *record, m parcel) *Timer {
	e := self.timerEnvelope("CastAfter", rec, m)
	if self.starting.Load() != nil {
		self.noteStartTimer(rec)
	} else if rec.wire.Load() == nil && self.movesTimer(rec) {
		panic(fmt.Errorf("banyan: CastAfter(%s): %w: the timer moves with the state, so call banyan.RegisterCast",
			rec.name, ErrNotRegistered))
	}
	return (&Timer{p: self, rec: rec, typed: func() (envelope, error) { return e, nil }}).begin(d)
}

// CastEvery casts m to the process itself after each d, which must be positive. As with Every, ticks are not piled up: the
// next one is sent once the last one has been taken. It copies m and panics as [CastAfter] does.
func CastEvery[S any, M Note[S]](self *Self, d time.Duration, m M) *Timer {
	rec := castRecord[S, M]()
	return castEvery(self, d, rec, pack(&rec.msg, m))
}

func castEvery(self *Self, d time.Duration, rec *record, m parcel) *Timer {
	t := &Timer{p: self, every: max(d, 1)}
	// Of kindInfo, as all ticks: they are not left to the next process, whose constructor starts an interval of its own.
	t.rec = &record{kind: kindInfo, server: rec.server, foreign: rec.foreign, msg: rec.msg, name: rec.name, err: rec.err, invoke: rec.invoke}
	t.rec.turnKey = rec.turnKey
	t.rec.run = func(p *Self, e *envelope) {
		t.taken()
		rec.run(p, e)
	}
	m.box = self.timerEnvelope("CastEvery", rec, m).ptr // nil if m is inline
	t.typed = func() (envelope, error) {
		e := envelope{rec: t.rec}
		err := e.put(&rec.msg, m, borrowed)
		return e, err
	}
	return t.begin(d)
}

// timerEnvelope copies the message of a timer. A mistake panics here, where the stack shows it, and not when the timer
// fires.
func (p *Self) timerEnvelope(op string, rec *record, m parcel) envelope {
	if p.understands(rec.server) != nil {
		panic(fmt.Errorf("banyan: %s(%s) in %s: %w: the message is for %v: use Cast or SendAfter",
			op, rec.name, p.kind.name, ErrNotUnderstood, rec.server))
	}
	e, err := envelope{rec: rec}, rec.err
	if err == nil {
		err = e.put(&rec.msg, m, borrowed)
	}
	if err != nil {
		panic(fmt.Errorf("banyan: %s(%s): %w", op, rec.name, err))
	}
	return e
}

// castOnce moves the cast of CastAfter from the process's timers to its mailbox in one step, so that a process that
// exits leaves it exactly once.
func (t *Timer) castOnce() {
	p := t.p
	e, _ := t.typed()            // it was copied when the timer was set
	e.gen, e.size = timerCast, 0 // it is not charged to the mailbox
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return
	}
	delete(p.related().timers, t)
	p.informEnvelope(e)
}

// stopUnsent stops a timer that its process still had at its exit. It reports whether the cast is still to be sent.
func (t *Timer) stopUnsent() bool {
	pending := t.stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	return pending || t.fired
}

// cast sends the note of CastEvery.
func (t *Timer) cast() {
	p := t.p
	e, err := t.typed()
	if err != nil { // a Clone method has failed. The process would wait for its next tick forever
		p.receiveExit(p.pid, fmt.Errorf("CastEvery(%s): %w", t.rec.name, err), exitStop)
		return
	}
	e.gen = timerCast
	_, _ = p.enqueue(&e, nil, true) // the process is dead, then nobody wants it
}

// timerCast is the gen of the envelope of a cast or a plain message that a timer has sent.
const timerCast = 1

func (t *Timer) begin(d time.Duration) *Timer {
	p := t.p
	t.holdStart()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead.Load() {
		t.stopped = true
		return t
	}
	r := p.related()
	if r.timers == nil {
		r.timers = map[*Timer]struct{}{}
	}
	r.timers[t] = struct{}{}
	t.mu.Lock()
	t.setDue(d)
	t.mu.Unlock()
	return t
}

// setDue sets when the timer fires: in a century at the latest, so that no clock overflows. With mu held.
func (t *Timer) setDue(d time.Duration) {
	t.due = t.p.node.in(d)
	t.queue().add(t, t.due)
}

const tickName = "tick"

// tickRecord is the record of an interval timer's message: it carries the timer, so that the next tick waits for this
// one.
var tickRecord = &record{kind: kindInfo, name: tickName}

func init() { tickRecord.run = runTick } // in the declaration it would be an initialization cycle

func runTick(p *Self, e *envelope) {
	t := (*Timer)(e.ptr)
	t.taken()
	tick := infoEnvelope(t.m)
	runInfo(p, &tick)
}

// infoValue is the value in an envelope of kindInfo.
func infoValue(e *envelope) any {
	if e.rec.name == tickName {
		t := (*Timer)(e.ptr)
		t.taken()
		return t.m
	}
	return e.info()
}

func (t *Timer) fire() {
	t.mu.Lock()
	if t.stopped || t.holds > 0 {
		t.overdue = true
		t.mu.Unlock()
		return
	}
	t.stopped, t.fired = t.every == 0, true
	t.mu.Unlock()
	pausepoint.Here("timer: fires, message not yet queued")
	p := t.p
	switch {
	case t.typed != nil && t.every == 0:
		t.castOnce()
		return
	case t.typed != nil:
		t.cast()
		return
	case t.every == 0:
		t.forget()
	}
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return
	}
	if t.every != 0 {
		p.informEnvelope(envelope{rec: tickRecord, ptr: unsafe.Pointer(t)})
		return
	}
	e := infoEnvelope(t.m)
	e.gen = timerCast
	p.informEnvelope(e)
}

// taken starts the next interval when a tick is handled.
func (t *Timer) taken() {
	t.mu.Lock()
	if !t.stopped {
		t.setDue(t.every)
	}
	t.mu.Unlock()
}

// Stop ends the timer and reports whether it had yet to fire. A message that is queued already still comes.
func (t *Timer) Stop() bool {
	if resumed := t.resumed.Load(); resumed != nil {
		return resumed.Stop()
	}
	if pending, held := t.holdStop(); held {
		return pending
	}
	t.forget()
	return t.stop()
}

func (t *Timer) stop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := !t.stopped && !t.stopping
	t.stopped = true
	t.queue().remove(t)
	return was
}

func (t *Timer) forget() {
	p := t.p
	p.mu.Lock()
	if p.ext != nil {
		delete(p.ext.timers, t)
	}
	p.mu.Unlock()
}
