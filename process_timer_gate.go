// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/turn"
)

// A gate makes the start and the stop of a timer part of the open turn. The timer keeps running while such a change is
// not settled, so that a commit does not add to its delay, but it does not fire.

// timerHold is guarded by Timer.mu, except for resumed.
type timerHold struct {
	holds    uint8 // changes that are not settled: at most a start and a stop
	stopping bool  // one of them is a stop
	overdue  bool  // the timer would have fired
	// resumed is the timer that this one was to replace in a turn that has rolled back, or nil.
	resumed atomic.Pointer[Timer]
}

type (
	timerStart Timer
	timerStop  Timer
)

// offer reports whether the gate of the timer's process has taken over a change, which only its open turn can make.
func (t *Timer) offer(c turn.TimerChange) bool {
	if t.p.hooks&hookGate == 0 || t.rec != nil && t.rec.ofPlace { // the timer of reminders follows what is stored
		return false
	}
	g := t.p.gate()
	return g != nil && g.HoldTimer(c)
}

// inTurn reports whether the caller runs on the turn of the timer's process, and that may have a gate.
func (t *Timer) inTurn() bool {
	if !anyGate.Load() {
		return false
	}
	_, mine := t.p.mine()
	return mine
}

// holdStart is called before any other goroutine knows the timer.
func (t *Timer) holdStart() {
	if t.inTurn() && t.offer((*timerStart)(t)) {
		t.holds++
	}
}

// holdStop reports whether the timer had yet to fire, if held is true. Otherwise the caller must stop it.
func (t *Timer) holdStop() (pending, held bool) {
	if !t.inTurn() {
		return false, false
	}
	t.mu.Lock()
	if t.stopped || t.stopping {
		t.mu.Unlock()
		return false, true
	}
	t.holds++
	t.stopping = true
	t.mu.Unlock()
	if c := (*timerStop)(t); !t.offer(c) {
		c.Settle(true)
	}
	return true, true
}

// Settle implements turn.TimerChange.
func (c *timerStart) Settle(committed bool) { (*Timer)(c).settle(!committed, false) }

// Settle implements turn.TimerChange.
func (c *timerStop) Settle(committed bool) { (*Timer)(c).settle(committed, true) }

// Replaces implements turn.TimerChange.
func (c *timerStart) Replaces(other turn.TimerChange) bool {
	stop, ok := other.(*timerStop)
	started, stopped := (*Timer)(c), (*Timer)(stop)
	if !ok || started == stopped || started.rec != stopped.rec || reflect.TypeOf(started.m) != reflect.TypeOf(stopped.m) {
		return false
	}
	started.resumed.Store(stopped)
	return true
}

// Replaces implements turn.TimerChange.
func (c *timerStop) Replaces(other turn.TimerChange) bool {
	start, ok := other.(*timerStart)
	return ok && start.Replaces(c)
}

// settle releases one hold. stops says that the timer stops for good.
func (t *Timer) settle(stops, ofStop bool) {
	if stops {
		t.forget()
		t.stop()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.holds--
	if ofStop {
		t.stopping = false
	}
	if t.holds == 0 && t.overdue && !t.stopped {
		t.overdue = false
		t.queue().add(t, t.due)
	}
}

// isHeld reports whether the timer's last change is not known to have committed.
func (t *Timer) isHeld() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.holds > 0
}
