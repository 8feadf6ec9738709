// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

var hooks = friend.Of[banyan.Node]()

// Behaviour connects the machine with its process. It is not for callers.
func (m *Machine[St]) Behaviour() banyan.Behaviour { return m.engine() }

// engine runs a Machine in its process, as the core decides. It is apart from the Machine, which the program may copy
// or overwrite.
type engine[St comparable] struct {
	machine *Machine[St]
	owner   embeds // the state of the process; nil until it begins, and if it does not embed the machine

	// core.state equals the visible state, except while a handler runs.
	core  core[St, banyan.Message]
	said  said[St, banyan.Message]
	phase phase
	fault error // a misplaced action, which fails the step

	timeoutsMove bool // to another node, with the state
	continues    bool // it takes over the state of another machine, which has entered that

	limits  banyan.Limits // of the postponed events
	bytes   int64         // of the postponed events
	dropped int           // since a change of state last made space
	swept   time.Time     // when abandoned events were last dropped

	enter   Enterer[St]
	self    *banyan.Self   // nil until it begins
	current banyan.Message // while a handler runs
	alarms  map[timerKey]*banyan.Timer
	shown   *shownState[St] // nil until it begins
	saving  *saving[St]     // nil unless package place saves the state of its process
}

type phase uint8

const (
	starting phase = iota // until the constructor has returned, and while a rollback restores the state
	resting
	handling
	entering
)

// engine returns the engine of m. A copy of a Machine gets its own.
func (m *Machine[St]) engine() *engine[St] {
	original := m.link.engine
	if original != nil && original.machine == m {
		return original
	}
	e := &engine[St]{machine: m}
	e.adoptActions(original)
	m.link.engine = e
	return e
}

// adoptActions adds the actions of another engine, if that has not begun. It may be nil.
func (e *engine[St]) adoptActions(other *engine[St]) {
	if other == nil || other.phase != starting {
		return
	}
	e.said.repeat = e.said.repeat || other.said.repeat
	e.said.inserts = append(e.said.inserts, other.said.inserts...)
	e.said.orders = append(e.said.orders, other.said.orders...)
	e.fail(other.fault)
}

// reconnect makes e the engine of its process's Machine again, in case the program has assigned another.
func (e *engine[St]) reconnect() {
	if e.owner != nil {
		if m, _ := e.owner.base().(*Machine[St]); m != nil && m != e.machine {
			e.machine = m
		}
	}
	if other := e.machine.link.engine; other != e {
		e.adoptActions(other)
		e.machine.link.engine = e
	}
}

// bind is called when the constructor has returned state.
func (e *engine[St]) bind(state any) { //lint:any the user's state
	e.enter, _ = state.(Enterer[St])
	if owner, ok := state.(embeds); ok && owner.base() == base(e.machine) {
		e.owner = owner
	}
	e.limits = e.machine.limits
	e.core.state = e.machine.visible.State
	e.phase = resting
}

// expiry is the plain message of a real timer.
type expiry[St comparable] struct {
	of  *engine[St]
	key timerKey
	seq uint64
}

// Begin enters the first state, and applies the actions of the constructor.
func (e *engine[St]) Begin(self *banyan.Self, state any) (err error) { //lint:any the user's state
	e.self = self
	e.bind(state)
	e.shown = &shownState[St]{state: e.core.state}
	hooks.ShowState(self, e.shown.String)
	switch {
	case e.fault != nil:
		return e.fault
	case e.saving != nil:
		err = e.saving.host.Start()
	default:
		e.said.repeat = !e.continues
		err = e.settle()
	}
	if err != nil || self.Ending() {
		return err
	}
	return e.drain()
}

// Handle takes one event from the mailbox, and then all that come before the next one there.
func (e *engine[St]) Handle(self *banyan.Self, event banyan.Message) error {
	if v, ok := event.Plain(); ok {
		if x, ok := v.(*expiry[St]); ok && x.of == e {
			event, ok = e.core.expired(x.key, x.seq)
			if !ok {
				return nil // it was canceled while it was in the mailbox
			}
			delete(e.alarms, x.key)
		}
	}
	e.self = self
	if err := e.step(event); err != nil || self.Ending() {
		return err
	}
	return e.drain()
}

// drain handles the events that come before the mailbox.
func (e *engine[St]) drain() error {
	for {
		if e.saving != nil && (!e.hasReleased() || !e.saving.host.NextTurn()) {
			return nil
		}
		event, ok := e.core.next()
		if !ok {
			return nil
		}
		if err := e.step(event); err != nil || e.self.Ending() {
			return err
		}
	}
}

// step handles one event.
func (e *engine[St]) step(event banyan.Message) error {
	e.current, e.phase = event, handling
	event.Run(e.self)
	e.current = banyan.Message{}
	if e.saving != nil {
		err := e.saving.host.FinishStep()
		e.phase = resting
		return err
	}
	e.reconnect()
	if e.self.Ending() {
		e.discard()
		return nil
	}
	if e.said.postpone || !event.Abandoned() { // a call that is dropped unread is no event: nothing would set the timeout again
		e.core.handled()
	}
	return e.settle()
}

// discard drops the actions of a step.
func (e *engine[St]) discard() {
	e.said.reset()
	e.machine.visible.State = e.core.state
	e.phase = resting
}

// settle applies the actions of a step, in a machine that is not saved.
func (e *engine[St]) settle() error {
	changed, err := e.move()
	if err == nil && e.timeoutsMove {
		err = e.checkTimeouts()
	}
	if err != nil || e.self.Ending() {
		return err
	}
	switch {
	case changed:
		e.bytes, e.dropped = 0, 0 // the postponed events go to the queue
	case e.said.postpone:
		e.bytes += e.said.event.Size()
	}
	e.core.settle(&e.said, changed)
	e.said.reset()
	e.ring()
	return nil
}

// move takes the next state, and calls Enter.
func (e *engine[St]) move() (changed bool, err error) {
	if e.fault != nil {
		return false, e.fault
	}
	e.said.next, e.said.moves = e.machine.visible.State, true
	old, changed, entered := e.core.move(&e.said)
	if entered {
		e.shown.set(e.core.state)
	}
	if entered && e.enter != nil {
		e.phase = entering
		err = e.enter.Enter(e.self, old)
		e.reconnect()
		if e.machine.visible.State != e.core.state {
			e.wrong("a Machine with another state in Enter")
		}
	}
	e.phase = resting
	if err == nil {
		err = e.fault
	}
	return changed, err
}

// ring brings the real timers in line with the core.
func (e *engine[St]) ring() {
	for _, a := range e.core.alarms {
		if t := e.alarms[a.key]; t != nil {
			t.Stop()
			delete(e.alarms, a.key)
		}
		if a.start {
			if e.alarms == nil {
				e.alarms = map[timerKey]*banyan.Timer{}
			}
			e.alarms[a.key] = e.self.SendAfter(a.after, &expiry[St]{e, a.key, a.seq})
		}
	}
	e.core.alarms = e.core.alarms[:0]
}

func (e *engine[St]) wrong(what string) { e.fail(fmt.Errorf("statem: %s: %w", what, ErrMisplaced)) }

func (e *engine[St]) fail(err error) {
	if e.fault == nil {
		e.fault = err
	}
}
