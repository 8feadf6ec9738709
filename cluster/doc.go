// SPDX-License-Identifier: Apache-2.0

// Package cluster provides membership: nodes discover each other, track each other's state and reachability, and
// connect, so that pg, global and rpc work across all of them.
//
//	c, err := cluster.Start(ctx, node, cluster.Config{
//		Discovery: []cluster.Discovery{discover.Static("host1:7946", "host2:7946", "host3:7946")},
//	})
//	nodes := cluster.Nodes(node)         // those that can take work; MonitorNodes follows changes
//	for m := range c.Members() { ... }   // name, state, reach, zone, load
//	for e := range c.Events(ctx) { ... } // a snapshot, then every change
//	err = c.Drain(ctx)                   // finish the work and leave; c.DrainOn does this on a signal
//
// Nodes gossip with hashicorp/memberlist, over TCP and UDP on one port. Gossip is encrypted with a key derived from
// Config.Cluster and from Config.Secret or the cookie. Erlang nodes connect as usual, but are not members.
//
// # Membership
//
// A node is identified by its name and a random number chosen at start, as in shop@host1#1f2e. It is Joining while it
// checks that its name is free, then Up, and later Draining and Left. Its incarnation increases each time the name is
// started.
//
// A second running node with the same name is rejected: Start returns ErrNameInUse, and the first node logs an error.
// The successor of a killed node is admitted immediately, because nothing answers at the old address. If the
// predecessor is paused or partitioned, the successor waits until gossip declares it dead; if the predecessor returns,
// its membership fails with ErrReplaced. If two nodes with one name start on both sides of a partition, the older one
// stays when it heals.
//
// If connections need more than the cookie (dist.Config.TLS, Allow, Cookies), a node becomes a member only after it has
// connected to this node. Start waits up to a second for those connections.
//
// # Failure detection
//
// State is what a member reports about itself, or Down, which is final for an incarnation. Reach is this node's view of
// the member, and can change back:
//
//   - Suspect: the connection broke or cannot be opened, which is detected in milliseconds, or it has been silent for
//     600 ms. That time is longer in clusters of more than five nodes.
//   - Unreachable: gossip has confirmed the failure, or for 2.4 s the member has answered no probe and no other member
//     has heard from it. bench/README.md has measured times. The connection to such a member is closed once it has
//     been silent for two heartbeats, and for at least 1.2 s.
//
// An Unreachable member may still be running. Give new work to members that are [Member.Usable], and use package place
// for work that must run on at most one node.
//
// A member is Down only when a successor has taken its name or an operator has called Forget. A node that loses its
// membership (Err returns ErrReplaced or ErrNameInUse) keeps running without a cluster; stop it when Done is closed.
//
// # Partial partitions
//
// Two members that cannot reach each other, while others reach both, are Indirect to each other. Their connection
// closes, which fires links and monitors once, but neither is down. New calls are relayed through a third member with
// the usual guarantees. When the direct connection returns, whatever waits on the relayed one is notified once that it
// has closed.
//
// To distinguish this from a failure, members send a heartbeat every 300 ms. After 600 ms of silence, a node asks up to
// five others when they last heard from the member. Relaying needs three members and a transport such as that of
// package dist. Erlang nodes receive only their usual ticks, and do not relay.
//
// # Full partitions
//
// Each node keeps trying the addresses of unreachable members and discovered candidates: every second while a member is
// missing, and otherwise every five. A round tries the three most recent addresses and three others. A partition
// therefore heals even after memberlist has forgotten the other side. Clusters with different names never merge, and a
// node without the secret is rejected; both sides log it.
//
// # Leaving
//
// Drain marks a node as Draining, so that it gets no new work, waits until it has handled its messages, and leaves,
// which usually takes a second. Quiesce does the same but stays a member, until Undrain. Calls to its PIDs are still
// answered while the node runs, and fail with banyan.ErrNotDelivered when it stops. The banyan command performs these
// operations on another node.
//
// # Concurrency
//
// All methods of Cluster are safe for concurrent use. A slow reader of Events blocks nothing: when it is 1024 events
// behind, it gets a new Snapshot.
//
// # Guarantees
//
//   - Each node has one member per name, whatever the order of gossip. Nodes that have received the same gossip agree
//     on its instance and state.
//   - Events begin with a snapshot and lead, without gaps, to what Members returns.
//   - Discovery only adds addresses to try. Wrong, empty or failed results change nothing.
//   - Memory is bounded: 10,000 names, 8 incarnations of each, the 4096 latest candidates, and 1024 Forget
//     declarations.
//
// Nodes may have different views at any moment. An Up node may have just died. A name may not be unique during a
// partition.
//
// # Costs
//
// Only programs that import this package link memberlist; see docs/dependencies.md. A node probes one other every 300
// ms, and gossips to three only while there are changes. Members form a full mesh of n*(n-1)/2 connections. On an idle
// one, both ends send 4 bytes every 300 ms. The interval doubles above 4 connections, again above 9, and so on, so that
// an idle node sends about as much in a cluster of any size.
//
// memberlist uses the global generator of math/rand, so the seed of a simulated network does not determine its choices.
// A test in virtual time must pass for any of them.
package cluster
