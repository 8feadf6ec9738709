// SPDX-License-Identifier: Apache-2.0

// Package members supplies routers and pools with the members of a cluster: their zones, weights, states and
// reachability.
//
//	nodes, err := members.Of(c) // c is what cluster.Start has returned
//	r := route.New(node, pg.In[*Stock](pg.Default, "stock"), route.Among(nodes), route.NearZone)
//	p := route.Pool("reader", NewReader, 12, route.Over(nodes), route.Spread(route.Zone))
//
// By default, routers and pools use the connections of their node (route.Links), which is enough if all nodes are
// alike. This is a separate package so that route does not import cluster.
//
// # Guarantees
//
//   - A member is Draining as soon as this node learns of it, from the connection or from gossip. A silent member is
//     Suspect. A member that has left or is down is not listed.
//   - A relayed member (cluster.Indirect) is Suspect until the relay is established, and then Up.
//   - The list follows cluster.Cluster.Events, so it starts with all members and misses no change.
//
// # Concurrency
//
// A process maintains the list, and exits with the node. The result of Of is safe for concurrent use.
package members
