// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// In a process whose state package place saves, each step is a turn, and may be rolled back after its transitions. So
// the core's queue has only released events, each of which gets a turn of its own. Events are postponed and released,
// and real timers are set, when the turn has ended.

// saving is what the engine of such a process has.
type saving[St comparable] struct {
	host    turn.MachineHost[banyan.Message]
	opening said[St, banyan.Message] // the actions of the constructor, for the first state
	turn    openTurn[St]
}

// openTurn is what the open turn has done to the machine.
type openTurn[St comparable] struct {
	begun bool // it has reached a transition; the next three fields are from before that

	state  St
	timers map[timerKey]running[banyan.Message]
	zero   []timerKey

	inserted  []banyan.Message // that have yet to run; the last is the next
	postponed []banyan.Message
	moved     bool
	released  int   // of postponed, those that a change of state has followed
	bytes     int64 // of the others
}

var _ turn.Machine[banyan.Message] = (*engine[int])(nil)

// Attach implements turn.Machine.
func (e *engine[St]) Attach(host turn.MachineHost[banyan.Message], state any) bool {
	e.bind(state)
	e.saving = &saving[St]{host: host, opening: e.said}
	e.said = said[St, banyan.Message]{}
	return e.enter != nil || len(e.saving.opening.inserts)+len(e.saving.opening.orders) > 0
}

// EnterFirst implements turn.Machine. The handler of the current message comes next, or else has only read so far.
func (e *engine[St]) EnterFirst() error {
	actions, current, phase := e.said, e.current, e.phase
	next := e.machine.visible.State
	moves := next != e.core.state
	e.machine.visible.State = e.core.state
	opening := &e.saving.opening // a rollback needs it again
	e.said = said[St, banyan.Message]{repeat: true, inserts: slices.Clone(opening.inserts), orders: slices.Clone(opening.orders)}
	err := e.completeStep()
	e.said, e.current, e.phase = actions, current, phase
	if moves {
		e.machine.visible.State = next
	}
	return err
}

// BeforeTransition implements turn.Machine.
func (e *engine[St]) BeforeTransition(f func()) {
	e.reconnect()
	next := e.machine.visible.State
	e.machine.visible.State = e.core.state
	f()
	e.machine.visible.State = next
}

// Settle implements turn.Machine.
func (e *engine[St]) Settle(isEvent bool) error {
	e.reconnect()
	if e.discards() {
		e.discard()
		return nil
	}
	moves := e.said.repeat || e.machine.visible.State != e.core.state
	if err := e.saving.host.Writes(len(e.said.inserts) > 0, moves); err != nil {
		return err
	}
	if isEvent {
		e.cancelEventTimeout()
	}
	return e.completeStep()
}

// discards reports whether the rest of a step is dropped, because the process exits.
func (e *engine[St]) discards() bool { return e.self.Ending() && !e.saving.host.Completes() }

func (e *engine[St]) cancelEventTimeout() {
	e.checkpoint()
	e.core.handled()
	e.saving.host.CancelTimeout(timerKey{kind: eventTimer}.String())
}

// completeStep applies the actions of a handler, and then runs the inserted events and applies theirs.
func (e *engine[St]) completeStep() error {
	t := &e.saving.turn
	for {
		if err := e.applyActions(); err != nil || len(t.inserted) == 0 || e.discards() {
			return err
		}
		last := len(t.inserted) - 1
		e.current, e.phase = t.inserted[last], handling
		t.inserted = t.inserted[:last]
		err := hooks.RunInserted(e.self, e.current)
		e.reconnect()
		if err != nil || e.discards() {
			e.discard()
			return err
		}
		e.cancelEventTimeout()
	}
}

// applyActions is settle for a saved machine.
func (e *engine[St]) applyActions() error {
	e.checkpoint()
	changed, err := e.move()
	if banyan.Abnormal(err) {
		return err
	} else if err != nil {
		e.self.Stop(err)
	}
	t := &e.saving.turn
	if e.said.postpone {
		t.postponed = append(t.postponed, e.said.event)
		t.bytes += e.said.event.Size()
	}
	if changed {
		t.moved, t.released, t.bytes = true, len(t.postponed), 0
	}
	for _, event := range slices.Backward(e.said.inserts) {
		t.inserted = append(t.inserted, event)
	}
	e.storeTimeouts(changed)
	e.core.setTimers(&e.said, changed)
	e.said.reset()
	return nil
}

// checkpoint is called before a turn changes the core.
func (e *engine[St]) checkpoint() {
	t := &e.saving.turn
	if t.begun {
		return
	}
	t.begun = true
	t.state = e.core.state
	t.timers = maps.Clone(e.core.timers)
	t.zero = slices.Clone(e.core.zero)
}

// storeTimeouts passes the timeouts of a step to the host, and leaves in said those that it does not take.
func (e *engine[St]) storeTimeouts(changed bool) {
	host := e.saving.host
	if changed {
		host.CancelTimeout(timerKey{kind: stateTimer}.String())
	}
	var left []order[banyan.Message]
	for i, o := range e.said.orders {
		switch {
		case e.said.overruled(i):
		case o.op == cancelTimer:
			host.CancelTimeout(o.key.String())
			left = append(left, o)
		case !host.SetTimeout(o.key.String(), o.after, o.op == updateTimer, o.event):
			left = append(left, o)
		}
	}
	e.said.orders = left
}

// String is the name under which the timeout is stored.
func (k timerKey) String() string {
	switch k.kind {
	case eventTimer:
		return "event"
	case stateTimer:
		return "state"
	}
	return "named " + k.name
}

// hasReleased reports whether events come before the mailbox, now or when the open turn has ended.
func (e *engine[St]) hasReleased() bool {
	t := &e.saving.turn
	return len(e.core.queue)+len(e.core.zero) > 0 || t.moved && len(e.core.postponed)+t.released > 0
}

// Commit implements turn.Machine.
func (e *engine[St]) Commit() {
	t := e.saving.turn
	e.saving.turn = openTurn[St]{}
	if t.moved {
		e.core.postponed = append(e.core.postponed, t.postponed[:t.released]...)
		e.core.release()
		e.bytes, e.dropped = 0, 0
	}
	e.core.postponed = append(e.core.postponed, t.postponed[t.released:]...)
	e.bytes += t.bytes
	e.ring()
}

// RollBack implements turn.Machine.
func (e *engine[St]) RollBack(restore func() bool) bool {
	if t := e.saving.turn; t.begun {
		e.core.state = t.state
		e.core.timers = t.timers
		e.core.zero = t.zero
		e.core.alarms = e.core.alarms[:0]
	}
	e.saving.turn = openTurn[St]{}
	e.reconnect()
	e.discard()
	e.phase = starting
	restored := restore()
	e.phase = resting
	e.reconnect()
	e.core.state = e.machine.visible.State
	e.said.reset()
	e.fault = nil
	e.shown.set(e.core.state)
	return restored
}

// Waiting implements turn.Machine.
func (e *engine[St]) Waiting() (postponed, released []banyan.Message) {
	released = slices.Clone(e.core.queue)
	slices.Reverse(released)
	return e.core.postponed, released
}
