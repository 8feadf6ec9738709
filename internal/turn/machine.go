// SPDX-License-Identifier: Apache-2.0

package turn

import "time"

// Machine is the banyan.Behaviour of a state machine, for a gate that saves its state. M is banyan.Message. The methods
// run on the process's turn.
type Machine[M any] interface {
	// Attach is called before the machine begins. resumed says that it has entered its state in an earlier process.
	Attach(host MachineHost[M], resumed bool)
	// Commit is called when a turn has ended.
	Commit()
	// RollBack undoes the open turn, and returns the result of restore, which may overwrite the machine.
	RollBack(restore func() bool) bool
	// Waiting returns the events that it has taken from the mailbox, and has yet to handle.
	Waiting() []M
}

// MachineHost is the gate's side of a [Machine]. A method that fails makes the turn fail.
type MachineHost[M any] interface {
	// WasEvent reports whether the message that has just run counts as an event. One that was refused, repeated or
	// rolled back does not.
	WasEvent() bool
	// Completes reports whether a step needs its transition although the process is about to exit, because the turn
	// may still commit.
	Completes() bool
	// SetTimeout stores a timeout with the turn. With keepTime, one that is running keeps its time. It reports false
	// if the host stores no timeouts.
	SetTimeout(name string, after time.Duration, keepTime bool, event M) bool
	// CancelTimeout removes a stored timeout, if there is one.
	CancelTimeout(name string)
}
