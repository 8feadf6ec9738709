// SPDX-License-Identifier: Apache-2.0

package transport

import "time"

// Op says what a Signal does. They are the control messages of Erlang's distribution, without their many spellings.
type Op uint8

// The operations, with the fields of Signal that each one uses besides Op.
const (
	OpSend        Op = iota + 1 // From, To, Body: a message to a pid
	OpSendName                  // From, Name, Body: a message to a registered name
	OpSendAlias                 // From, Ref, Body: a message to an alias
	OpLink                      // From, To
	OpUnlink                    // From, To, ID
	OpUnlinkAck                 // From, To, ID
	OpExit                      // From, To, Reason: a link broke
	OpExit2                     // From, To, Reason: exit/2
	OpMonitor                   // From, To or Name, Ref
	OpDemonitor                 // From, To or Name, Ref
	OpDown                      // From or Name (who was watched), To, Ref, Reason
	OpSpawn                     // From, Ref, Spawn
	OpSpawnReply                // Ref, To, Linked, Monitored, From (the new process) or Err (atom)
	OpGroupLeader               // From (the new leader), To
)

// Signal is one thing that travels from a process of one node to a process of another.
type Signal struct {
	Op        Op
	From, To  PID
	Name      Atom // in place of To or From, as Op says; with OpSpawn, of the new process
	Ref       Reference
	ID        uint64
	Reason    error // an exit reason; nil is normal. With Err, between Banyan nodes: the error of a constructor, or nil
	Body      Body
	Spawn     *SpawnRequest
	Linked    bool
	Monitored bool
	Err       Atom
	// Soon, of an outgoing signal, says that Flush follows if the Peer is a Flusher: it may be kept until then. It must
	// not be kept longer than what is sent behind it.
	Soon bool
	// MayWait, of an outgoing signal, says that its sender holds no lock and would wait for room. A transport may then
	// block for a few milliseconds. That of package dist never does.
	MayWait bool
}

// BodyKind says how a message is wrapped on the wire.
type BodyKind uint8

// The kinds of Body.
const (
	BodyTerm   BodyKind = iota // Value as it is
	BodyCall                   // {'$gen_call', {From, [alias|Tag]}, Value}; '$banyan_call' if Asks is set
	BodyCast                   // {'$gen_cast', Value}
	BodyReply                  // {Tag, Value}, or {Tag, {error, Err}} if Err is set; two elements more if Load is known
	BodySystem                 // {system, {From, [alias|Tag]}, Value}; incoming, Value is a *SystemRequest
)

// Body is the message of a send.
type Body struct {
	Kind BodyKind
	// Value is the message. Outgoing: any value, or Typed is set and Value is a pointer to the message. Incoming: the
	// generic term, or with Type the pointer that Type.New gave, filled.
	Value any
	Typed bool
	// Type is the message type that an incoming call or cast was decoded for, nil if there was none.
	Type MessageType
	// Nobody, of an incoming call or cast, says that no type was looked for, since Port.Target gave nil. A server that
	// has got the name since is not given the message.
	Nobody bool
	// Tag is the reference of a call, which the reply carries back. TagTerm, if not nil, is the tag of a foreign
	// caller, to be echoed unread; From is who asks.
	Tag     Reference
	TagTerm any
	From    PID
	Err     error
	// Asks, of a call, wants Load in the reply. It is set only towards Banyan nodes.
	Asks bool
	// Stamp, of a call, lets the server recognize a repeat. A transport passes it on unread. It is never set with Asks.
	Stamp string
	// Carried, of a call or cast, has the values of [Carry]. A transport passes it on unread.
	Carried string
	// Timeout, of a call, is the time left until its deadline, or 0. It is set only towards Banyan nodes.
	Timeout time.Duration
	Load    Load
}

// SpawnRequest asks for a process on another node: a registered constructor, known to Erlang as {Module, Function,
// Args}.
type SpawnRequest struct {
	GroupLeader      PID
	Module, Function Atom
	Args             []any
	// Incoming, for a constructor that takes arguments (see Port.SpawnArgs): a pointer to its argument, or why they do
	// not fit.
	Value         any
	Bad           error
	Link, Monitor bool
}

// Load is how busy a server is, as it says itself with a reply: see banyan.Trial. Only routed calls are asked for it,
// on this node and between Banyan nodes.
type Load struct {
	Known   bool          // the server said something; the rest is zero otherwise
	Backlog int           // messages that wait in its mailbox
	Service time.Duration // how long a routed call keeps it busy, on average of late; 0 if it does not know yet
}
