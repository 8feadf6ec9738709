// SPDX-License-Identifier: Apache-2.0

package turn

import "time"

// Machine is the banyan.Behaviour of a state machine, for a gate that saves its state. M is banyan.Message. The methods
// run on the process's turn.
//
// A step is a handler, its transition, and the events that these insert. The gate decides where a step begins and ends,
// so that each is one turn, and runs under the guard of its message.
type Machine[M any] interface {
	// Attach is called when the constructor has returned state, and that has been restored. It reports whether entering
	// the first state does anything.
	Attach(host MachineHost[M], state any) bool
	// EnterFirst enters the first state, and applies the actions of the constructor.
	EnterFirst() error
	// BeforeTransition calls f while the machine shows its current state, and not the one that the handler has set.
	BeforeTransition(f func())
	// Settle does the rest of a step whose handler has returned. isEvent says that it cancels the event timeout.
	Settle(isEvent bool) error
	// Commit is called when a turn has ended. It releases the postponed events if the turn has changed the state.
	Commit()
	// RollBack undoes the open turn, and returns the result of restore, which may overwrite the machine.
	RollBack(restore func() bool) bool
	// Waiting returns the events that it has taken from the mailbox, and has yet to handle, in order.
	Waiting() (postponed, released []M)

	// MoveTimeouts is called after the constructor of a machine without a host, if its timeouts will go to another
	// node. One whose message is not registered then fails its step.
	MoveTimeouts()
	// Timeouts returns those that are running.
	Timeouts() []Timeout[M]
	// Continue is called after MoveTimeouts, if the machine has the state of another. The timeouts replace
	// the actions of the constructor, and the state is not entered again.
	Continue(timeouts []Timeout[M])
}

// Timeout is a running timeout of a [Machine].
type Timeout[M any] struct {
	Name  string
	Left  time.Duration
	Event M
}

// MachineHost is the gate's side of a [Machine]. A method that fails makes the turn fail.
type MachineHost[M any] interface {
	// Start is called before the first message.
	Start() error
	// FinishStep is called after each message. It ends a step that the guard of the message has left open.
	FinishStep() error
	// NextTurn ends the open turn, before a released event. It reports false if the process handles no more events.
	NextTurn() bool
	// Completes reports whether a step needs its transition although the process is about to exit, because the turn
	// may still commit.
	Completes() bool
	// Writes makes a read-only turn a writing one, if its step inserts events or changes a state that is saved.
	Writes(inserts, moves bool) error
	// ToKeep returns what to keep of the current message if that is postponed. stored says that it is a post or a
	// reminder, which must fail and not be dropped.
	ToKeep(current M) (event M, stored bool)
	// Abandoned reports whether nobody wants a postponed event any more. If so, the machine must drop it.
	Abandoned(event M) bool
	// SetTimeout stores a timeout with the turn. With keepTime, one that is running keeps its time. It reports false
	// if the host stores no timeouts.
	SetTimeout(name string, after time.Duration, keepTime bool, event M) bool
	// CancelTimeout removes a stored timeout, if there is one.
	CancelTimeout(name string)
}
