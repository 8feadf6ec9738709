// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/term"
)

// Waker starts servers for calls that other nodes address to their names. Its methods run on the reader of a
// connection, and must not block.
type Waker interface {
	// State returns the type of state of the server that would have a name, or nil if it starts no such server.
	State(name term.Atom) reflect.Type
	// Wake takes over a call for such a name.
	Wake(name term.Atom, c HeldCall)
}

// HeldCall is a call that waits for its server. Only the first call of one of its methods counts. They do not block.
type HeldCall interface {
	// Query describes the call, and does not count.
	Query() Query
	Deliver(to term.PID)
	// Return tells the caller that there is no such process.
	Return()
}

// Query is what is known of a call before it is delivered.
type Query struct {
	Type          string // as in Message
	MayBeReadOnly bool   // the type has a method ReadOnly
	Stamp         string
}
