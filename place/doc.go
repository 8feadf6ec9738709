// SPDX-License-Identifier: Apache-2.0

// Package place runs processes that belong to the cluster rather than to a node: entities, singletons and children of
// trees. Each has at most one valid holder, and fails over to another node with its state.
//
//	var carts = place.Entities("cart", NewCart, place.Transactional())
//
//	func main() { service.Main("shop", carts) } // on every node
//
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"}) // from any node
//
// # Start here
//
// Most programs need only these names:
//
//   - Run a process for every key: [Entities], [Kind.Of], [Key], [Idle], [Delete].
//   - Run one process in the cluster: [Singleton].
//   - Save its state: [Transactional].
//   - Send it a message later: [Remind], [RegisterReminder].
//   - Change another entity exactly once: [Post].
//   - Make a call safe to repeat: [Once].
//   - Call an external system: [Jobs], [Job.Add], [JobID].
//   - Run a job on a schedule: [Cron].
//   - Read a state: [Kind.Peek], [Kind.Watch].
//   - Find entities: [IndexBy], [Unique].
//   - Keep a history: [Log], [KeyLog.Append], [KeyLog.Page], [KeyLog.Consume].
//
// Pass the declarations to service.Main, which calls [Start]. A constructor has the same form as for banyan.Spawn, and
// ctx comes from Node.Context or is the self of a handler. Every node must make the same declarations with the same
// options: only names are sent between nodes. Each [Option] says first which declarations it applies to.
//
// This package needs the database. For a node without one, see package boot.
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
// Use [Transactional]. Each message is then a transaction: its replies and casts are sent when its changes are durable,
// and an error rolls them back. If replies must not wait for a commit, and a crash may lose recent changes, use
// [SavedEvery] or [SavedOnMove]. [Saved] is for existing programs: it waits for the commit, but does not roll back.
// Without any of these, each start begins from the constructor. Each option accepts a [Store] in place of the database.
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
// sender's turn and takes effect exactly once. A post that keeps failing becomes a [DeadLetter]. See
// docs/exactly-once.md.
//
// # Run a job
//
// [Jobs] declares external work, which runs at least once, with retries. In a handler, call [Job.Add]: the job commits
// with the turn, and runs afterwards. Anywhere else, call [Job.Enqueue]. [Cron] adds a job on a schedule. A job that
// keeps failing becomes a [DeadLetter]. See docs/jobs.md, and package workflow for work of several steps.
//
// # Query and watch
//
// [Kind.Peek], [Kind.Keys], [Kind.Count] and [Kind.Watch] read committed states from any node, without starting a
// process. [IndexBy] lists entities in pages, and [Unique] keeps a value to one entity. Use [Index] only to query a
// range of values. See docs/queries.md.
//
// # Keep a history
//
// [Log] gives each entity a list of entries. [KeyLog.Append] adds one with the turn. [KeyLog.Page] and [KeyLog.Follow]
// read the entries of one key, and [KeyLog.Consume] processes those of all keys. See docs/logs.md.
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
//
// # Names for operators' tools
//
// An application does not need the following names. The banyan command and the observer are built on them, and your own
// tools can be too.
//
//   - Operate a running cluster: [At] and the methods of [Remote].
//   - Inspect placement: [Placement], [Explanation], [Candidate], [ShardCount].
//   - Inspect and edit entities: [EntityInfo], [EntityReport], [EntityFigures], [HotEntity], [StoredEntity],
//     [Scheduled], [AnyVersion], [IndexStatus], [Duplicate].
//   - Inspect and pause work: [Work], [WorkFilter], [WorkState], [AllWork], [JobStats], [OutboxStats], [ConsumerStats].
//   - Restore single entities from a backup: [ReadBackup], [BackupEntity], [RestoreOptions], [RestoreResult].
package place
