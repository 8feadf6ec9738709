// SPDX-License-Identifier: Apache-2.0

// Package introspect queries running nodes for their status and their processes.
//
//	v := introspect.Through("shop@host1")             // any node of the cluster; "" is the local node
//	nodes, err := v.Nodes(ctx)                         // all nodes, including those that do not respond
//	list, err := v.Processes(ctx, introspect.ProcessQuery{Sort: introspect.ByQueue, Most: 20})
//	p, err := v.Process(ctx, list.Rows[0].PID, introspect.WithState)
//
// Every node of package boot, service or cluster can be queried, and so can one that uses this package. The node that
// receives a query, called the queried node, forwards it to the others. ctx must carry the local node: see
// [banyan.Node.Context]. For anything else that the observer shows, add ?format=json to the address of its page, or use
// the banyan command with -o json.
//
// # Bounds
//
// Every result is bounded in size. Each node has one second to respond. A node that does not is listed with the reason,
// in a field named Silent. Unknown numbers are negative.
//
// # Costs
//
// Nothing is measured between queries. The cost of a query grows with the number of processes. Rates are
// computed since an earlier query that is at least a second old. The first query waits briefly to measure them.
//
// # Concurrency
//
// All functions are safe for concurrent use, and can be called from processes.
package introspect
