// SPDX-License-Identifier: Apache-2.0

// Package place runs processes that belong to the cluster and not to a node: singletons, children of trees, and
// entities. Each has at most one valid holder, and fails over to another node with its state.
//
//	var scheduler = place.Singleton("scheduler", NewScheduler, place.Transactional())
//
//	p, err := place.Start(ctx, c, d, scheduler)          // on every node: its cluster and its database
//	n, err := banyan.Call(ctx, scheduler, Next{})        // from any of them; ctx is of node.Context, or a process
//
// The constructor is one as for banyan.Spawn. The example below is a whole program. Every node declares the same, with
// the same options; only names travel. There is no coordinator: the nodes compete for a name of the database
// (db.Names), which at most one of them holds at any time. The one that the name's hash prefers comes first, so
// singletons are spread, and a node that joins moves none.
//
// # What happens when
//
//	the process ends          it is started again there; after four times in five seconds another node may
//	it cannot be started      after four times in a row another node may
//	its node dies             within the time of a lease another node starts it; at once where the end is proved
//	its node drains           it stops between two turns, Terminate runs, and it starts on another node
//	Placer.Move is called     so it is, and started on the node that was named; it stays there
//	a preferred node is back  nothing; with Takeover it moves there
//	its node is cut off       it is killed when the node's lease ends, before anybody else may start it
//
// Callers wait meanwhile, until their deadline: that of banyan.Call, and five seconds for a cast whose context has
// none. Then the error is ErrNotDelivered, and mostly ErrNowhere. A call that was being handled when the process ended
// is sent again if the process is [Transactional], and takes effect once. So is one whose message is banyan.Idempotent.
// Otherwise its caller gets a ProcessError.
//
// A cast waits for a place, not for a constructor: a process has its mailbox from its first moment. The cast is lost if
// that start fails, or if it reaches another node between two starts. Call if a message must arrive.
//
// Placer.List says who has what, and so does "banyan place ls" of a running cluster.
//
// # Trees
//
// A [Tree] is a supervisor whose children live on several nodes. It takes the children, strategies and options of
// package supervisor, and [Child] for those that are to be placed in a way of their own:
//
//	var ingest = place.Tree("ingest", supervisor.RestForOne, supervisor.Intensity(20, time.Minute),
//		place.Child(supervisor.Worker("reader", NewReader), place.Count(12), place.Spread(route.Node)),
//		place.Child(supervisor.Worker("merger", NewMerger), place.Near("reader")))
//
//	n, err := banyan.Call(ctx, place.To[*Reader](ingest, "reader", 7), Next{})
//
// One node plans for all, and another one goes on when it dies. A crash is restarted where it happened; restarts count
// over all nodes. The loss of a node moves its children, and counts as no crash. What has ended in order, or was
// stopped by [Supervisor.Stop], stays stopped. docs/placement.md says when to take which.
//
// # A process for every key
//
// [Entities] has a process for each key. It starts at its first message, may sleep when it is [Idle], and moves with
// its shard. [Remind], [RemindEvery] and [RemindCron] store messages for later. [Delete], [Kind.Delete] and
// [ExpireAfter] remove an entity. docs/entities.md is the guide.
//
// # Find and watch
//
// [Kind.Peek], [Kind.Keys], [Kind.Count] and [Kind.Watch] read committed states from any node, and start no process.
// [Index] finds keys by a value of their state. See docs/queries.md.
//
// # State
//
// With [Transactional], each message is a transaction: its replies and casts leave when its changes are durable, and
// an error rolls them back. [Saved] waits for the commit, too, but does not roll back. With [SavedEvery] and
// [SavedOnMove] replies do not wait, and a crash loses recent changes. Without any of them each start is from the
// constructor. Each of these options takes a [Store] in place of the database.
//
// The state is its exported fields, or what its Snapshot method returns. The constructor runs first; then the fields
// are set, or Restore is called. A stored state that cannot be read fails the start, and is not changed. A turn that
// panics or is interrupted is never saved.
//
// Fields are matched by name, or by the name in a tag such as `place:"Balance"`; the tag "-" excludes a field. Fields
// that a build does not know are kept, unless it declares [Drop]. [Start] refuses a type that cannot be saved, or that
// does not fit those of earlier builds. A [Map] stores a large collection by element. docs/state.md is the guide.
//
// # Exactly once
//
// [Once] gives a call an idempotency key. [Post] sends a message to another entity or singleton that commits with the
// sender's turn and takes effect exactly once. [Jobs] run outside work after the commit, until it succeeds. What keeps
// failing becomes a [DeadLetter]. docs/exactly-once.md is the reference.
//
// # At most one
//
// A holder has a [Token]. It is not valid any more before another one is given out, and later ones are higher: who
// acts outside of the cluster in the singleton's name sends Token.Value along, and who receives that refuses lower
// ones. The entities of a shard share its token. Every commit checks it, so a former holder writes nothing. Tokens
// also rise across a restore from a backup.
//
// A node that was paused for longer than its lease, as with its whole machine, goes on for a moment as if it had its
// places still. What its processes send then, replies too, reaches nobody who has heard that the node's life is over:
// every node that takes part ends its link to such a one, and over a new link only processes with valid tokens speak.
// Who has not heard yet, as a process of the same node or one outside, compares tokens.
package place
