// SPDX-License-Identifier: Apache-2.0

package transport

import (
	"log/slog"
	"reflect"
)

// Port is the node as its transport sees it. Its methods may be called from any goroutine.
type Port interface {
	// Name is the node's full name, and Creation its incarnation.
	Name() Atom
	Creation() uint32
	Logger() *slog.Logger
	// Up reports a new connection, after the handshake and before its first Deliver.
	Up(peer Peer)
	// Down reports a lost connection, once, after its last Deliver. The links, monitors and calls across it fail.
	Down(peer Peer, reason error)
	// Target returns the server that a signal is for, or nil if there is none.
	Target(s *Signal) Target
	// SpawnArgs returns nil, unless the request is for a constructor that takes that many arguments.
	SpawnArgs(s *SpawnRequest) SpawnArgs
	// PendingReply says how to decode a reply, if a call waits for it.
	PendingReply(tag Reference) (ReplyType, bool)
	Deliverer
}

// Deliverer takes what arrives on a connection, in order and from one goroutine. It does not block.
type Deliverer interface {
	// Deliver brings a signal to its process. It keeps what Body.Value and Spawn point to, but not s.
	Deliver(peer Peer, s *Signal)
	// Complete finishes a call: value points to a ReplyType.Type, or err is set.
	Complete(rt ReplyType, value any, err error) //lint:any a reply of the caller's type
}

// Turner is a Port whose processes can run on the goroutine that reads a connection.
type Turner interface {
	// NewTurns returns Turns for one reader. If a handler lasts or blocks, over is called once, from another
	// goroutine, and a new reader must continue with Turns of its own.
	NewTurns(over func()) Turns
}

// Turns is a Deliverer that leaves the last process that it makes ready to Run, so that no worker has to wake up.
type Turns interface {
	Deliverer
	// Last says whether the next message is the last one that has arrived. That is the default.
	Last(last bool)
	// HandOver puts the messages that were gathered into their mailbox.
	HandOver()
	// Run runs what is ready. It returns false if over was called, and the caller must then stop reading.
	Run() bool
	// Close leaves what is ready to the workers.
	Close()
}

// Target is a server that a message is addressed to. Its methods return nil if it has no such message type.
type Target interface {
	Lookup(call bool, tag Atom, arity int) MessageType
	// LookupStruct takes the __struct__ of a map.
	LookupStruct(call bool, name string) MessageType
}

// MessageType is a registered message type of a server.
type MessageType interface {
	// New returns a pointer to a message to decode into.
	New() any //lint:any of the user's type
	Type() reflect.Type
}

// SpawnArgs is the argument of a registered constructor.
type SpawnArgs interface {
	// New returns a pointer to an argument, and a pointer to decode into for each of its parts.
	New() (value any, into []any) //lint:any of the user's types
	// Bad returns the error for a part that does not fit, counted from 0.
	Bad(name Atom, i int, why error) error
}

// ReplyType tells the transport how to decode the reply of a pending call.
type ReplyType struct {
	// Type is the Go type of the reply.
	Type reflect.Type
	// Raw: the reply is a foreign server's, and wanted as the term that it is; {error, Reason} is one too.
	Raw bool
	// Term says that the call is a system message, whose reply is decoded as if an Erlang node had sent it.
	Term bool
	// Answer, for Complete with an error, says that the server itself answered that. Else it is the word of its node's
	// runtime, which alone can say that a call was not delivered.
	Answer bool
	// Load is what came with the reply, for Complete.
	Load Load
	// Tag identifies the call.
	Tag Reference
}
