// SPDX-License-Identifier: Apache-2.0

// Package global implements Erlang's global: names and locks shared by all nodes of a cluster, including Erlang and
// Elixir nodes.
//
//	node, err := banyan.Start("shop@host", banyan.WithTransport(dist.New(dist.Config{Visible: true})))
//	global.Start(node) // or as a child: supervisor.Spec{ID: "global", Start: global.Config{}.Launch}
//	err = global.Register(ctx, banyan.Atom("till"), ref.PID())
//	left, err := banyan.Call(ctx, global.Name[*Till](banyan.Atom("till")), Take{"tea", 2}) // from any node
//	err = global.Trans(ctx, global.ID{Resource: "stock"}, func() error { return count() }) // under a lock
//
// A node connects to the nodes that its peers know, and resolves duplicate names by their [Method].
//
// A visible node (dist.Config.Visible) shares names and locks with the other visible nodes, including Erlang's, and
// prevents overlapping partitions. A hidden node, such as one of package boot, shares them with the hidden Banyan nodes
// that run global. The two sets are separate, so a hidden node never draws an Erlang node into a mesh.
//
// # Protocol
//
// The package implements version 8 of the protocol of OTP's global_name_server, and accepts peers with versions 5 to 7.
// When two nodes connect:
//
//   - Each sends init_connect with a new session tag, and acknowledges the other's with init_connect_ack. If the tags
//     do not match, either sends cancel_connect and both start again.
//   - The lockers take the lock {global, [LockerA, LockerB]} on all nodes that either knows, highest name first, and
//     send lock_set. A locker that is refused waits and retries.
//   - Each sends all its names (exchange). The node with the lower name resolves conflicts by calling the name's method
//     on the node of its process. Each then sends the resulting changes and its known nodes (resolved).
//   - Each notifies the nodes it already knew (new_nodes), and the lock is released. Nodes that are new to each other
//     connect and send in_sync.
//
// Hidden nodes first find each other's servers (banyan_hello). A node that does not answer takes no part.
//
// To register a name, a node takes the lock {global, Registrar} on all known nodes, calls register on each, and
// releases the lock. A node that loses a connection reports it to all others (lost_connection). They forward the report
// once, disconnect from the lost node, and ask it to do the same (remove_connection). A node that is stopping reports
// nothing.
//
// If all nodes are Banyan nodes, none disconnects. Instead they exchange digests of their names for a minute after a
// connection opens or closes (banyan_digest). Two nodes that differ for 20 s compare all names again (banyan_repair),
// which restores a name that only one of them had unregistered.
//
// # Concurrency
//
// All functions are safe for concurrent use; ctx selects the node. Each node registers names one at a time. [Whereis]
// and [Name] read a local table. A [Lock] is held by a helper process, which exits with the process that took it.
//
// # Guarantees
//
//   - Register returns when all nodes know the name. No node maps a name to two processes.
//   - A name is released when its process exits or the connection to its node closes.
//   - After clusters merge, each name has the same process on all nodes, or none if its method decides so.
//   - A node never grants a lock to two different requesters at once.
//   - Unless AllowOverlappingPartitions is set, nodes that lose a connection separate into fully connected clusters.
//   - A request to an overloaded name server is retried, so it misses no name.
//   - A Method that panics or takes more than a minute selects no process, and affects nothing else.
//   - Messages from other nodes cannot crash the name server or make it exceed the limits in Config.
//
// # Not guaranteed
//
// Names and locks are not unique during a partition: each side registers independently, and conflicts are resolved when
// it heals. A lock does not fence, because its holder does not learn immediately that others consider it dead. For at
// most one valid holder, use db.Names, which has leases and fencing tokens, or place.Singleton, which is built on it.
//
// As in OTP, if a node is lost during a registration, some nodes may know the name and others not until they reconnect.
// Where lost messages would leave OTP nodes in disagreement, a Banyan node disconnects from a peer that wrongly assumes
// it is known, and ignores the names of a node that was lost during a merge.
//
// With overlapping partitions, the process that loses a name may not be notified: a node that reaches both sides
// accepts the later update.
//
// A resolve function that Erlang supplies for the name of a Go process cannot be called, except for OTP's own.
// RandomExit is used instead.
//
// # Costs
//
// Registering a name takes three rounds to all nodes, during which no other name can change. A lookup takes a read lock
// and encodes the name; [Name] encodes it only once.
package global
