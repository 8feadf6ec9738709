// SPDX-License-Identifier: Apache-2.0

// Package place runs processes that belong to the cluster rather than to a node: entities, singletons and children of
// trees. Each has at most one valid holder, and fails over to another node with its state.
//
//	var carts = place.Entities("cart", NewCart, place.Transactional())
//
//	p, err := place.Start(ctx, c, d, carts)                    // on every node, with its cluster and database
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"}) // from any node
//
// Package service calls [Start] for you. A constructor has the same form as for banyan.Spawn, and ctx comes from
// Node.Context or is the self of a handler. Every node must make the same declarations with the same options: only
// names are sent between nodes.
//
// # Run a process for every key
//
// [Entities] declares a kind, which has one process for each key. An entity starts at its first message, stops when it
// is [Idle], and moves with its shard. [Delete], [Kind.Delete] and [ExpireAfter] remove it. See docs/entities.md.
//
// # Run one process in the cluster
//
//	var scheduler = place.Singleton("scheduler", NewScheduler, place.Transactional())
//
//	n, err := banyan.Call(ctx, scheduler, Next{})
//
// There is no coordinator. Nodes compete for a name in the database (db.Names), which at most one holds at a time. The
// hash of the name decides which node tries first, so singletons are spread over the nodes. A node that joins moves
// none of them.
//
// # Save state
//
// With [Transactional], each message is a transaction: its replies and casts are sent when its changes are durable, and
// an error rolls them back. [Saved] also waits for the commit, but does not roll back. With [SavedEvery] and
// [SavedOnMove], replies do not wait and a crash loses recent changes. Without any of these, each start begins from the
// constructor. Each option accepts a [Store] in place of the database.
//
// The state is the exported fields, or the result of a Snapshot method. The constructor runs first; then the fields are
// set, or Restore is called. A stored state that cannot be read fails the start and is left unchanged. A turn that
// panics or is interrupted is never saved. A [Map] stores a large collection by element.
//
// # Change a state type
//
// Fields are matched by name, or by the name in a tag such as `place:"Balance"`; the tag "-" excludes a field. Fields
// that a build does not know are kept, unless it declares [Drop]. [Start] rejects a type that cannot be saved, or that
// is incompatible with those of earlier builds. See docs/state.md.
//
// # Schedule a message
//
//	func init() { place.RegisterReminder[Expire]("%cart_expire") }
//
//	err := place.Remind(self, "expire", time.Now().Add(24*time.Hour), Expire{})
//
// [Remind], [RemindEvery] and [RemindCron] store a message from an entity to itself. It survives restarts, and starts
// the entity if necessary.
//
// # Make a message take effect exactly once
//
// [Once] gives a call an idempotency key. [Post] sends a message to another entity or singleton; it commits with the
// sender's turn and takes effect exactly once. [Jobs] run external work after the commit, with retries. A post or job
// that keeps failing becomes a [DeadLetter]. See docs/exactly-once.md and docs/jobs.md.
//
// # Query and watch
//
// [Log] gives each entity a history, [Unique] keeps a value to one entity, and [IndexBy] lists entities in pages.
//
// [Kind.Peek], [Kind.Keys], [Kind.Count] and [Kind.Watch] read committed states from any node, without starting a
// process. [Index] finds keys by a value in their state. See docs/queries.md.
//
// # Supervise processes across nodes
//
// A [Tree] is a supervisor whose children run on several nodes. It takes the children, strategies and options of
// package supervisor. [Child] adds placement options to a child:
//
//	var ingest = place.Tree("ingest", supervisor.RestForOne, supervisor.Intensity(20, time.Minute),
//		place.Child(supervisor.Worker("reader", NewReader), place.Count(12), place.Spread(route.Node)),
//		place.Child(supervisor.Worker("merger", NewMerger), place.Near("reader")))
//
//	n, err := banyan.Call(ctx, place.To[*Reader](ingest, "reader", 7), Next{})
//
// One node plans the placement, and another takes over if it dies. A child that crashes restarts on the same node, and
// restarts are counted across all nodes. The loss of a node moves its children and does not count as a crash. A child
// that has stopped gracefully, or through [Supervisor.Stop], stays stopped. See docs/placement.md.
//
// # Handle failover
//
// For a singleton:
//
//	it exits                  it restarts on its node; after four exits in five seconds, another node may take it
//	it fails to start         after four failures in a row, another node may take it
//	its node dies             it fails over within the lease time, or immediately if the node is known to have exited
//	its node drains           it stops between turns, Terminate runs, and it starts on another node
//	Remote.Move is called     the same, on the named node, where it then stays
//	a preferred node returns  nothing happens, unless it has Takeover
//	its node is partitioned   it is killed when the lease expires, before another node may start it
//
// Meanwhile callers wait until their deadline, which is five seconds for a cast whose context has none. The error then
// matches banyan.ErrNotDelivered, and usually [ErrNowhere]. A call that was being handled when the process exited is
// resent if the process is [Transactional], and takes effect once. A banyan.Idempotent message is also resent.
// Otherwise the caller gets a banyan.ProcessError. A turn that runs again gets the earlier outcomes of its calls to
// saved processes: see [TurnID]. A call that a process cannot answer in time fails with [ErrOverloaded].
//
// A cast waits until the process is placed, but not for its constructor. It is lost if that start fails, or if it
// reaches another node between two starts. Use a call or a post for a message that must arrive.
//
// # Fence writes to external systems
//
// Each holder has a fencing [Token]. It becomes invalid before the next one is issued, and later tokens are higher,
// even after a restore from a backup. Send Token.Value with each external write, and have the receiver reject values
// below the highest it has seen. The entities of a shard share its token. Every commit checks the token, so a former
// holder cannot write to the database.
//
// A node that was paused for longer than its lease briefly continues as if it still held its processes. Their messages
// and replies do not reach nodes that know it was declared down: those close their connection to it, and only processes
// with valid tokens can send over a new one. Any other receiver, such as a process on the same node or an external
// system, must compare tokens.
//
// # Debug
//
// [Placer.List] and "banyan place ls" show which node holds what. docs/troubleshooting.md explains errors and log
// messages.
package place
