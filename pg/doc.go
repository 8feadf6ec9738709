// SPDX-License-Identifier: Apache-2.0

// Package pg implements OTP's pg: named process groups across all connected nodes, including Erlang and Elixir nodes.
//
//	pg.Start(node, pg.Default) // or as a child: supervisor.Spec{ID: "pg", Start: pg.Default.Launch}
//	workers := pg.In[*Worker](pg.Default, banyan.Atom("workers"))
//	err := workers.Join(ctx, ref)                                // ref is a server on this node
//	left, err := banyan.Call(ctx, workers.Any(), Take{"tea", 2}) // one member, preferably local
//	for r := range banyan.CallAll(ctx, workers, Left{"tea"}) {}  // all members
//
// A [Scope] is a set of groups, managed by a process of that name on each node. Scopes with the same name find each
// other, so pg:get_members(workers) in Erlang lists Go members, and [Scope.Members] lists Erlang members.
// [Scope.Monitor] reports joins and leaves.
//
// # Protocol
//
// Scopes exchange only these messages:
//
//   - {discover, Me} requests the members of a peer. It is sent by name on a new connection, and by pid. Since OTP 26
//     it may have a third element.
//   - The cast {sync, Me, [{Group, [Pid]}]} is the response. It replaces all that was known about the sender's members.
//   - {join, Me, Group, Pid or [Pid]} and {leave, Me, Pid, [Group]} report changes. Banyan accepts lists of pids in
//     both.
//
// An OTP scope crashes on any other message, and on a leave from an unknown group, so changes are sent only to scopes
// that have received a sync. OTP discovers scopes when a visible node connects. Banyan does so for any node, and
// retries on hidden nodes without a scope: every 100 ms for a minute on Erlang nodes, then every ten seconds. A full
// connection or mailbox blocks no sender: the affected scope gets a new sync when there is capacity. A scope whose
// mailbox overflowed requests a sync from all others.
//
// # Concurrency
//
// All functions are safe for concurrent use. Reading members takes a read lock on a local table, and sees every local
// join and leave that has returned.
//
// # Guarantees
//
//   - A member leaves when its process exits or the connection to its node closes.
//   - Nodes that stay connected converge on the same members.
//   - The processes of a draining node (banyan.Node.SetDraining, which package cluster calls) are in no group on any
//     node, including Erlang nodes. They rejoin if the node returns to service. The scope of Phoenix.PubSub is an
//     exception.
//   - A process that joins several times must leave as many times.
//   - Monitor returns a snapshot, and then every change in order.
//   - Config limits the members per node. No message from a peer can crash a scope.
//
// Membership is eventually consistent. A listed member may be dead, changes on different nodes are unordered, and each
// side of a partition has its own members.
//
// # Costs
//
// A join is one call to the scope and one message to each node. Every node stores all members.
// A leave costs about as much as a join, whatever the size of the group.
package pg
