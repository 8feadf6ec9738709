// SPDX-License-Identifier: Apache-2.0

package transport

// SystemOp is what a system message asks for.
type SystemOp uint8

// The operations that servers know.
const (
	SystemGetState SystemOp = iota + 1
	SystemGetStatus
	SystemSuspend
	SystemResume
	SystemTerminate
)

// Atom is its name in Erlang's module sys.
func (o SystemOp) Atom() Atom {
	return [...]Atom{"", "get_state", "get_status", "suspend", "resume", "terminate"}[o]
}

// SystemRequest is a system message to a server, as Erlang's module sys sends them: the runtime serves it on the
// server's turn, in order with its other messages.
type SystemRequest struct {
	Op SystemOp
	// Reason is why the server is to end, for SystemTerminate.
	Reason error
	// Answer makes the reply to SystemGetState and SystemGetStatus. It runs on the server's turn.
	Answer func(ServerStatus) any //lint:any a term
}

// ServerStatus is what a server's runtime knows of it.
type ServerStatus struct {
	PID, Parent PID
	Name        Atom   // registered name, if any
	Kind        string // the type of the state
	Suspended   bool
	Trapping    bool
	State       any //lint:any see Inspect
}
