// SPDX-License-Identifier: Apache-2.0

package transport

import (
	"context"

	"github.com/banyan-go/banyan/internal/term"
)

// The identifiers of package banyan.
type (
	Atom      = term.Atom
	PID       = term.PID
	Reference = term.Reference
)

// Transport is all that the runtime knows of a network. A node without one works alone.
type Transport interface {
	// Open is called once, by Start, before the node runs processes. The transport keeps port for what it receives.
	Open(ctx context.Context, port Port) error
	// Peer returns the live link to a node, and connects when there is none, for as long as ctx allows.
	Peer(ctx context.Context, node Atom) (Peer, error)
	// Close ends all links and listeners and waits for its goroutines, at most until ctx ends.
	Close(ctx context.Context) error
}

// Peer is one live link to one incarnation of another node. All methods may be called from any goroutine.
type Peer interface {
	// Node is the peer's full name, Creation its incarnation.
	Node() Atom
	Creation() uint32
	// Hidden reports whether one of the two nodes is a hidden one: such a link is nobody else's business.
	Hidden() bool
	// Send puts a signal into the link's buffer, in the order of the calls, and never blocks.
	// ErrLinkFull: nothing was taken, wait by OnRoom. ErrNoConnection: the link is gone. Any other error: the signal
	// cannot be encoded.
	// The signal and all that it refers to may be changed once Send has returned.
	Send(s *Signal) error
	// OnRoom calls wake once, on any goroutine, when the buffer has room again or the link is gone; at once if it has.
	OnRoom(wake func())
	// Disconnect ends the link. The transport then calls Port.Down as for any other loss.
	Disconnect(reason error)
}

// Flusher is what a Peer may have that keeps signals with Soon set.
type Flusher interface {
	// Flush sends what is kept. It never blocks.
	Flush()
}

// Friend is what a Peer may have that does more with another Banyan node than Erlang's protocol knows of.
type Friend interface {
	// Agreed: the node at the other end has said that it is a Banyan node, of this version of
	// docs/internals/protocol.md.
	Agreed(version int)
}

// TermConverter is a Transport that knows how terms become Go values.
type TermConverter interface {
	// FromTerm stores a term in what into points to. env is the node.
	FromTerm(t, into, env any) error //lint:any terms, and pointers of any type
}
