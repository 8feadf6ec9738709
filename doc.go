// SPDX-License-Identifier: Apache-2.0

// Package banyan brings the Erlang/OTP model to Go: isolated processes that communicate by messages, supervision, and
// calls that work the same within a node and between nodes.
//
//	type Counter struct{ n int }
//
//	type Add struct{ N int }
//
//	func (m Add) Call(c *Counter, self *banyan.Self) (int, error) { c.n += m.N; return c.n, nil }
//
//	node, err := banyan.Start("shop@127.0.0.1")
//	ref, err := banyan.SpawnState(node, &Counter{})
//	n, err := banyan.Call(node.Context(ctx), ref, Add{2}) // n is an int
//
// For a clustered service with durable state, start with packages service and place. docs/troubleshooting.md explains
// common errors.
//
// # The names you need
//
// Most programs use twenty names of this package:
//
//   - Run a node: [Start] and [Node].
//   - Start a process: [Spawn], [SpawnState] and [Go]. [Name] registers it.
//   - Address a process: [Ref], [PID], and [At] for a name on a node.
//   - Send a message: [Call], [Cast], [CallAll] and [CastAfter].
//   - Write a handler: [Self], and [Defer] to reply later.
//   - Observe exits: [Down], after [Self.Monitor].
//   - Send between nodes: [RegisterCall], [RegisterCast] and [RegisterError].
//   - Handle a failed call: [ErrNotDelivered].
//
// # Messages
//
// A message is a value with a method that takes the server's state: Call returns a reply, and Cast does not. The
// compiler therefore checks that the target handles the message, and infers the type of the reply. All other messages,
// such as [Down], [Exit], timer messages and terms from Erlang, go to the server's Info method.
//
// A value whose type has a method Immutable() is shared within a node, and not copied. It may hold functions and
// channels, and what it refers to does not count toward the limit of a mailbox.
//
// # Concurrency
//
//   - All functions, and the methods of Node, Ref, Later and Timer, are safe for concurrent use.
//   - A process handles one message at a time. Its state needs no lock and must not be shared.
//   - A *Self belongs to the code of its process. Another goroutine that uses it is treated as an outside caller.
//   - Handlers may block in Call or in I/O. Other processes continue to run.
//
// # Guarantees
//
//   - Isolation: messages and replies are deep-copied unless they are immutable. Errors count as immutable. A panic or
//     runtime.Goexit in a handler, or an error from a cast, stops only that process.
//   - Order: messages and signals from one process to another arrive in the order sent. The same holds for the sends of
//     a goroutine outside any process.
//   - A call returns a reply, the server's error, [ErrNotDelivered] (safe to retry), or [ErrDied] or a timeout (the
//     call may have been handled). Late replies are dropped and counted.
//   - Bounds: mailboxes are limited in messages and bytes, and the node in queued bytes. A message that does not fit is
//     an error for the sender. Another node refuses after one round trip, and queues what was accepted until then. A
//     cast or plain message from an Erlang node is dropped instead, and counted in [Stats.DroppedCasts].
//
// A running handler cannot be interrupted. A killed process is immediately dead to all others, but its goroutine runs
// until the handler returns. [Node.Stuck] lists such processes.
//
// # Costs
//
// An idle server needs no goroutine. A local message or call does not allocate if the message and the reply are small
// and flat. bench/README.md has the measurements.
package banyan
