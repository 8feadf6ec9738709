// SPDX-License-Identifier: Apache-2.0

// Package app starts the applications of a node in dependency order, and stops them in reverse. It corresponds to OTP's
// application, but an application is a value and needs no files.
//
//	err := app.Run(ctx, node,
//		app.New("db", dbTree, app.Needs("cluster"), app.Describe("replicated tables")),
//		app.New("cluster", clusterTree),
//		shopTree, // a tree is an application as it is: permanent, without dependencies, named as the tree
//	)
//
// Run returns nil when ctx is done, or an error when a required application exits.
//
// # When an application exits
//
//   - Permanent (the default): all others are stopped in reverse order, and Run returns an *EndError.
//   - Transient: the same, unless the reason is normal. As in OTP, shutdown counts as abnormal here, because a
//     supervisor exits with it when it reaches its restart intensity.
//   - Temporary: the exit is logged, and the others continue.
//
// # Start order
//
// Applications start one at a time: after their dependencies, and otherwise in argument order. If one fails to start,
// the earlier ones are stopped in reverse order and Run returns a *StartError. A missing dependency, a duplicate or a
// cycle is reported before anything starts.
//
// # Concurrency
//
// An App is immutable. Run, Start and the methods of Running are safe for concurrent use. A node runs one set of
// applications at a time, under the process application_controller. Each application has one more process, the parent
// of its top process.
//
// # Guarantees
//
// When Run returns, no application's top process is alive on this node. An application that does not stop within its
// StopTimeout is killed. The default is Infinity, because a tree has a timeout for each child. Run does not stop the
// node; call Node.Stop afterwards. If Node.Stop is called earlier, even during startup, it first stops the applications
// in reverse order.
//
// A start function that has not returned when ctx is done is abandoned. It can start no more processes, and those that
// it has started are killed after 5 s. The function itself runs until it returns.
//
// # Costs
//
// One process for the controller, and one for each application.
package app
