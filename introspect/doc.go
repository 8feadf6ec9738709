// SPDX-License-Identifier: Apache-2.0

// Package introspect answers questions about running nodes: which there are and how they are, what their
// processes do, what one process holds and waits for, the supervision trees, tables, groups and names, alarms
// and events.
//
//	v := introspect.Through("shop@host1")             // any node of the cluster; "" is the own one
//	nodes, err := v.Nodes(ctx)                         // all of them, also those that do not answer
//	list, err := v.Processes(ctx, introspect.ProcessQuery{Sort: introspect.ByQueue, Most: 20})
//	p, err := v.Process(ctx, list.Rows[0].PID, introspect.WithState)
//
// A node can be asked if its program imports this package: nothing has to be started. The node that is asked
// asks the others. ctx carries the own node, see banyan.Node.Context.
//
// # Bounds
//
// Every answer is bounded, and says what was left out. Each node has a second to answer ([Patience]); one
// that does not is a row with an error, and so is anything else that cannot be read. A node of a program
// without this package, or of an older one, shows what its membership tells; the rest is unknown, a negative
// number.
//
// # Costs
//
// Nothing is measured while nobody asks. With 100,000 processes a question about all of them takes a node
// some milliseconds. Rates are those since an earlier question, of a second ago or more; the first one
// waits a moment to have any, unless it is asked [AtOnce].
//
// # Concurrency
//
// Everything may be called from any goroutine, and from processes.
package introspect
