// SPDX-License-Identifier: Apache-2.0

// Package roster runs a changing set of named processes, spread over the nodes of a cluster. It needs no database.
//
//	var probes = roster.New("probes", newProbe) // newProbe gets a key and its arguments
//
//	tree := supervisor.New("top", supervisor.OneForOne, probes.Spec()) // on every node
//
//	err := probes.Add(ctx, "shop", Check{URL: "https://shop.example"}) // on any node
//	up, err := banyan.Call(ctx, probes.Of("shop"), IsUp{})
//	err = probes.Remove(ctx, "shop")
//
// Each key runs on one node, which restarts it when it exits. The keys of a node that dies start on the others. A node
// that joins gets its share, and no other key moves. A node that drains hands its keys over. A process begins with a
// new state at each start.
//
// # A key can run twice
//
// Among nodes that can reach each other, a key has at most one process: the old one exits before the new one starts.
// A node that is paused or cut off keeps running its keys, and the others start them too. The duplicates stop when it
// returns. If a key must never run twice, or must keep its state, use an entity of package place.
//
// # Keys are in memory
//
// Every node has all keys, so they survive while any node does. To keep them through a restart of the whole cluster,
// store them in a table, and use [Roster.Sync].
//
// docs/roster.md is the guide, and docs/rules/roster.md has the rules and limits.
package roster
