// SPDX-License-Identifier: Apache-2.0

// Package supervisor restarts processes that fail. It implements OTP's supervisor.
//
// A tree is a value that declares its children, their start order, and what happens when one exits:
//
//	tree := supervisor.New("shop", supervisor.RestForOne, supervisor.Intensity(3, 5*time.Second),
//		supervisor.Worker("stock", NewStock, supervisor.With(banyan.Name("stock"))),
//		supervisor.Worker("audit", NewAudit, supervisor.Transient, supervisor.Shutdown(time.Second)),
//		supervisor.New("readers", supervisor.Dynamic),
//	)
//	sup, err := tree.Start(node)   // or app.Run(ctx, node, tree)
//
// Children start in order. If one fails to start, the earlier ones are stopped in reverse order and the start fails.
// When a child exits, its restart type decides whether it restarts, and the strategy decides which others restart with
// it. A supervisor that exceeds its restart intensity exits, so that its parent can restart it. OTP's manual has the
// full rules; the differences are listed below.
//
// # Supervise other kinds of processes
//
// A child is a [Spec]: a name, a function that starts a process and returns its pid, and restart options. The process
// can be a server, a plain process, a supervisor, or a process on another node. The loss of that node counts as an exit
// with banyan.ErrNoConnection; see [NodeLoss].
//
// # Add and remove children
//
// [StartChild], [TerminateChild], [RestartChild], [DeleteChild], [Which] and [Count] call a running supervisor. With
// the strategy [Dynamic], children are unordered, identified by pid, removed when they exit, and stopped concurrently.
// All calls except StartChild and Stop work from other nodes.
//
// # Concurrency
//
// A Tree is immutable and can be started any number of times. As in OTP, a supervisor does one thing at a time: calls
// wait while a child starts or stops. Start functions run in the supervisor, and constructors in the child. Neither may
// call its own supervisor.
//
// # Guarantees
//
//   - A child is restarted only after its previous process on this node has exited.
//   - No child outlives its supervisor, unless it traps exits and ignores them. This holds even if the supervisor is
//     killed while stopping it.
//   - A child that does not stop in time is killed. One that cannot be killed, because its node does not respond, is
//     logged and abandoned.
//   - If a restarted child's name is still taken, the supervisor waits. The first five seconds do not count as a
//     restart.
//   - Each crash is logged once, with the action taken, and so is reaching the restart intensity.
//
// Go cannot stop a goroutine, so a child that is killed in a handler may keep running. It is treated as dead, and
// Node.Stuck lists it until the handler returns.
//
// # Differences from OTP
//
// Reaching the restart intensity gives the exit reason Shutdown(ErrIntensity) rather than plain shutdown. A failed
// start gives Shutdown(*StartError), so that it is logged only once. A restart waits for a name that is taken. [Stop]
// stops a supervisor from outside. [Backoff] delays restarts. [TerminatePID] also finds a child that waits for
// one.
//
// # Costs
//
// The cost of a restart does not depend on the number of children or recent restarts. Stopping a child uses
// one small helper process.
package supervisor
