// SPDX-License-Identifier: Apache-2.0

// Package introspect queries running nodes for their status, processes, process state and stacks, supervision trees,
// tables, groups, names, alarms and events.
//
//	v := introspect.Through("shop@host1")             // any node of the cluster; "" is the local node
//	nodes, err := v.Nodes(ctx)                         // all nodes, including those that do not respond
//	list, err := v.Processes(ctx, introspect.ProcessQuery{Sort: introspect.ByQueue, Most: 20})
//	p, err := v.Process(ctx, list.Rows[0].PID, introspect.WithState)
//
// A node can be queried if its program imports this package; nothing has to be started. The node that receives a query,
// called the queried node, forwards it to the others. ctx must carry the local node: see [banyan.Node.Context].
//
// # Bounds
//
// Every result is bounded in size, and reports what was omitted, usually as a count in its LeftOut field. A field of
// type []Failure lists the nodes that did not respond. Each node has one second to respond ([Patience]). A node that
// times out appears as a row with an error, as does anything else that cannot be read. For a node without this package,
// or with an older version of it, only membership data is available; unknown values are negative.
//
// # Costs
//
// Nothing is measured between queries. The cost of a query grows with the number of processes. Rates are
// computed since an earlier query that is at least a second old. The first query waits briefly to measure them, unless
// it uses [AtOnce].
//
// # Concurrency
//
// All functions are safe for concurrent use, and can be called from processes.
package introspect
