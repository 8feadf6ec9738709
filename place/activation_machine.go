// SPDX-License-Identifier: Apache-2.0

package place

import (
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A step of a state machine is one ordinary turn:
//
//  1. beginStep enters the first state, if this is the first message that writes.
//  2. The handler runs.
//  3. endStep takes the transition, calls Enter, and runs the inserted events.
//
// All three run inside whatever guards the message: the runtime for a call or a cast, receive for a post, and fire for
// a reminder. So an error of any of them is the error of the message. An event that a step releases gets the next turn.

// hostedMachine ties a state machine to the turns of its saved process. Its unexported methods may be called on nil.
type hostedMachine struct {
	a      *activation
	engine turn.Machine[banyan.Message]
	posts  *heldPosts // nil until it is sent a post
	// stored says that its state is a saved field, and its timeouts are reminders. Otherwise the machine is tagged
	// place:"-" and its timeouts are timers, or a Snapshot method may leave it out and it has no timeouts.
	stored bool

	entry firstEntry
	// entersAtStart says that it does not wait for a message to enter its first state.
	entersAtStart bool

	// Of the current message.
	step      stepPhase
	ofUser    bool           // it is no message of this package, so the runtime brackets its handler
	postponed bool           // its handler has postponed it
	inserted  *insertedEvent // between ToKeep and Keep
}

// firstEntry says whether a machine has entered its first state.
type firstEntry uint8

const (
	entryNotNeeded firstEntry = iota // it has nothing to do, or an earlier activation has done it
	entryPending
	entryOpen // in the open turn
	entryDone
)

type stepPhase uint8

const (
	noStep    stepPhase = iota
	inHandler           // of the current message
	inMachine           // Enter or an inserted event runs
)

// hostMachine is called when the state has been restored.
func (a *activation) hostMachine() {
	behaved, ok := a.state.(banyan.Behaved)
	if !ok {
		return
	}
	engine, ok := behaved.Behaviour().(turn.Machine[banyan.Message])
	if !ok {
		return
	}
	fields, hasFields := a.saved.(*fieldState)
	m := &hostedMachine{a: a, engine: engine, stored: hasFields && fields.MachineState().IsValid()}
	a.machine = m
	entered := m.stored && (a.exists && !a.record.Unentered || a.purpose == forPrune)
	if engine.Attach(m, a.state) && !entered {
		m.entry = entryPending
	}
	m.entersAtStart = !m.stored || a.kind == nil // only an entity is woken by messages
}

// startsInConstructor reports whether the machine starts in the constructor's turn. A turn of its own would count as a
// message that creates the entity.
func (m *hostedMachine) startsInConstructor() bool {
	return m != nil && !m.a.exists && m.a.purpose != forPrune
}

// isUnentered reports whether the machine has yet to enter its first state. Only its constructor can store it then.
func (m *hostedMachine) isUnentered() bool { return m.isStored() && m.entry == entryPending }

// hasUnstoredEntry reports whether the machine has entered its first state, and r does not say so.
func (m *hostedMachine) hasUnstoredEntry(r *store.Record) bool {
	return m.isStored() && m.entry >= entryOpen && (!r.Exists || r.Unentered)
}

func (m *hostedMachine) isStored() bool { return m != nil && m.stored }

// Start implements turn.MachineHost.
func (m *hostedMachine) Start() error {
	if !m.entersAtStart {
		return nil
	}
	return m.enterFirst()
}

func (m *hostedMachine) enterFirst() error {
	if m.entry != entryPending {
		return nil
	}
	outer := m.step
	m.step, m.entry = inMachine, entryOpen
	w := m.a.work()
	w.written = m.a.turn > 1
	err := m.engine.EnterFirst()
	m.step = outer
	w.atomic = w.atomic || err != nil
	return err
}

// beginMessage is called for each message that the process or its machine is about to handle.
func (m *hostedMachine) beginMessage(message turn.Message) {
	if m != nil {
		m.ofUser = !message.OfPlace
	}
}

// BeginStep implements turn.Gate.
func (a *activation) BeginStep() error {
	if m := a.machine; m != nil && m.ofUser && m.step == noStep {
		return m.beginStep()
	}
	return nil
}

// EndStep implements turn.Gate. A process that does not hold its replies takes the transition after the reply.
func (a *activation) EndStep(err error) error {
	if m := a.machine; m != nil && m.ofUser && a.d.saving.gated() {
		return m.endStep(err)
	}
	return err
}

// FinishStep implements turn.MachineHost.
func (m *hostedMachine) FinishStep() error {
	if m.step != inHandler {
		return nil
	}
	if !m.a.open { // the error of a call has ended its turn, without a rollback
		_ = m.a.beginTurn(turn.Message{Continues: true}) // only calls are refused
	}
	return m.endStep(nil)
}

// runStep runs the handler of a post as a step.
func (m *hostedMachine) runStep(handle func() error) error {
	if err := m.beginStep(); err != nil {
		return err
	}
	return m.endStep(handle())
}

// beginStep is called before a handler, which must not run if it fails.
func (m *hostedMachine) beginStep() error {
	if m == nil {
		return nil
	}
	m.postponed = false
	if !m.a.readOnly {
		if err := m.enterFirst(); err != nil {
			return err
		}
	}
	m.step = inHandler
	return nil
}

// endStep is called with the error of a handler, and returns that of its step.
func (m *hostedMachine) endStep(err error) error {
	if m == nil || m.step != inHandler {
		return err
	}
	a, w := m.a, m.a.work()
	if m.entry == entryOpen && isTemporary(err) { // with Saved, the entry would be an effect, and a retry would get err again
		w.atomic = true
	}
	if err != nil && a.rollsBackErrors() {
		m.step = noStep
		return err
	}
	m.step = inMachine
	w.written = w.written || !a.readOnly
	failed := m.engine.Settle(!m.stored || !a.readOnly && !m.mayBePostponedAgain())
	m.step = noStep
	if failed != nil {
		w.atomic = true
		return failed
	}
	return err
}

// isInTransition reports whether the open turn has begun to enter a state. No part of it may commit alone then.
func (m *hostedMachine) isInTransition() bool {
	return m != nil && (m.step == inMachine || m.entry == entryOpen)
}

// beforeTransition calls f, which saves what a handler has done so far.
func (m *hostedMachine) beforeTransition(f func()) {
	if m == nil {
		f()
		return
	}
	m.engine.BeforeTransition(f)
}

// Writes implements turn.MachineHost.
func (m *hostedMachine) Writes(inserts, moves bool) error {
	a := m.a
	if !a.readOnly || !inserts && !(moves && m.stored) {
		return nil
	}
	_ = a.beginTurn(turn.Message{Type: a.message}) // only calls are refused
	a.work().written = true
	return m.enterFirst()
}

// Completes implements turn.MachineHost.
func (m *hostedMachine) Completes() bool { return m.stored && !m.a.frozen && !hooks.Crashing(m.a.self) }

// NextTurn implements turn.MachineHost.
func (m *hostedMachine) NextTurn() bool { return hooks.EndTurn(m.a.self, nil) && !m.a.frozen }

func (m *hostedMachine) endTurn() {
	if m == nil {
		return
	}
	if m.entry == entryOpen {
		m.entry = entryDone
	}
	m.posts.endTurn()
	m.engine.Commit()
}

// undoState returns the state to the end of the last turn, and reports whether it could.
func (a *activation) undoState() bool {
	restore := func() bool { return a.readOnly || a.saved.rollBack() }
	m := a.machine
	if m == nil {
		return restore()
	}
	m.step = noStep
	if m.entry == entryOpen {
		m.entry = entryPending
	}
	m.posts.rollBack()
	return m.engine.RollBack(restore)
}

// Keep implements turn.Gate. The turn of a postponed message commits, but the message has not taken effect.
func (a *activation) Keep() {
	if m := a.machine; m != nil {
		if m.step == inMachine { // an inserted event
			m.storeInserted()
			return
		}
		m.postponed = true
	}
	if a.reminders != nil {
		a.reminders.kept = true
	}
	c := a.cause.Load()
	if c == nil {
		return
	}
	a.work().reidentifyPostponed(c)
	c.failed(Temporary(errPostponed)) // its next run starts from the first call
	if c.call != nil {
		a.calls.withdraw(c.call)
	}
}

// hasPostponed reports whether the handler of a post has postponed it.
func (a *activation) hasPostponed() bool {
	if a.machine != nil {
		return a.machine.postponed
	}
	return !a.work().handedOff && hooks.Taken(a.self) // another Behaviour keeps the call of the delivery
}

// dismissCallers sends the callers of postponed calls and posts on to the next activation.
func (m *hostedMachine) dismissCallers() {
	postponed, released := m.engine.Waiting()
	for _, event := range slices.Concat(postponed, released) {
		hooks.RefuseKept(m.a.self, event)
	}
	m.posts.dismiss()
}

// leave is called when the process exits. Its waiting casts go to the next activation, ahead of those in the mailbox.
func (m *hostedMachine) leave() {
	if m == nil {
		return
	}
	m.dismissCallers()
	postponed, released := m.engine.Waiting()
	if m.a.erased { // they were waiting for the entity that is gone
		postponed = nil
	}
	var casts []turn.Leftover
	for _, event := range slices.Concat(postponed, released) {
		if cast, ok := hooks.LeftoverOf(event); ok && (m.stored || !hooks.FromTimer(cast)) {
			casts = append(casts, cast)
		}
	}
	m.a.keep(casts)
}
