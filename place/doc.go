// SPDX-License-Identifier: Apache-2.0

// Package place provides entities, singletons, supervision trees and background jobs that belong to a cluster
// rather than to one node. Each of its processes has at most one valid holder, the node that runs it, and fails
// over to another node with its saved state.
//
//	var carts = place.Entities("cart", NewCart)
//
//	func main() { service.Main("shop", carts) } // on every node
//
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"}) // from any node
//
// This package declares the processes and jobs. Package [github.com/banyan-go/banyan/service] runs them, and
// package [github.com/banyan-go/banyan/service/servicetest] tests them on a simulated cluster.
//
// # Start here
//
// Most programs need only these names:
//
//   - Run a process for every key: [Entities], [Kind.Of], [Key], [Idle], [Delete].
//   - Run one process in the cluster: [Singleton].
//   - Send it a message later: [Remind], [RegisterReminder].
//   - Change another entity exactly once: [Post].
//   - Make a call safe to repeat: [Once].
//   - Call an external system: [Jobs], [Job.Add], [JobID].
//   - Run a job on a schedule: [Cron].
//   - Read a state: [Kind.Peek], [Kind.Watch].
//   - Find entities: [IndexBy], [Unique].
//   - Keep a history: [Log], [KeyLog.Append], [KeyLog.Page], [KeyLog.Consume].
//
// Pass the declarations to service.Main, which calls [Start]. Every node must make the same declarations with the
// same options, because only their names are sent between nodes. The documentation of each [Option] and
// [JobOption] names the declarations that it applies to.
//
// This package needs the database, which service.Main starts. For a node without one, see package
// [github.com/banyan-go/banyan/boot].
//
// # Write an entity
//
// An entity is a process for one key, such as a user or a cart. It handles one message at a time, so its state
// needs no locks. [Entities] declares a kind of entities from a name and a constructor. Each message is a type
// whose Call method is its handler:
//
//	package main
//
//	import (
//		"context"
//
//		"github.com/banyan-go/banyan"
//		"github.com/banyan-go/banyan/place"
//		"github.com/banyan-go/banyan/service"
//	)
//
//	// Cart is the state of one entity. Its exported fields are saved.
//	type Cart struct{ Items []string }
//
//	// NewCart runs each time a cart starts. Any saved fields are set afterwards.
//	func NewCart(context.Context, *banyan.Self) (*Cart, error) { return &Cart{}, nil }
//
//	// AddItem is a message. Its reply is the number of items in the cart.
//	type AddItem struct{ Name string }
//
//	func (m AddItem) Call(c *Cart, _ *banyan.Self) (int, error) {
//		c.Items = append(c.Items, m.Name)
//		return len(c.Items), nil
//	}
//
//	// Register every message type. The prefix "%" lets it gain fields in later builds.
//	func init() { banyan.RegisterCall[AddItem]("%cart_add") }
//
//	var carts = place.Entities("cart", NewCart)
//
//	func main() { service.Main("shop", carts) }
//
// Send a message from any node with [banyan.Call]:
//
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"})
//
// ctx must carry a node. Pass the self of a handler, the context of a job, the context of a request to a
// service.HTTP route, or the result of [banyan.Node.Context]. A message without a reply has a method Cast(*Cart,
// *banyan.Self) error instead of Call; register it with [banyan.RegisterCast], and send it with [Post] or
// [banyan.Cast].
//
// The handling of one message is called a turn. A turn's changes commit before its reply is
// sent, and roll back if the handler returns an error. A turn may run again after a failure, so do external I/O in
// a job rather than in a handler.
//
// An entity starts at its first message. With [Idle], it stops after a period without messages. The keys of a kind
// are divided into [Shards], and an entity moves between nodes with its shard. [Delete], [Kind.Delete] and
// [ExpireAfter] remove an entity. See docs/entities.md.
//
// # Write a job
//
// A job is stored work with an external effect, such as sending mail. It runs at least once, and is retried if it
// fails. [Jobs] declares a job type. In a handler, [Job.Add] adds a job that commits with the turn and runs
// afterwards:
//
//	type Order struct {
//		User  string
//		Items []string
//	}
//
//	// Mailer is a dependency of the service, so that a test can replace it.
//	type Mailer func(ctx context.Context, idempotencyKey string, o Order) error
//
//	var receipts = place.Jobs("receipt", func(ctx context.Context, o Order) error {
//		send := service.Use[Mailer](ctx)
//		return send(ctx, place.JobID(ctx), o) // the ID is the same in every attempt
//	})
//
//	type Checkout struct{}
//
//	func (Checkout) Call(c *Cart, self *banyan.Self) (Order, error) {
//		order := Order{User: place.Key(self), Items: c.Items}
//		c.Items = nil
//		return order, receipts.Add(self, order)
//	}
//
//	func init() { banyan.RegisterCall[Checkout]("%cart_checkout") }
//
// Pass the job type and its dependency to service.Main too:
//
//	func newMailer(context.Context, *service.Service) (Mailer, error) {
//		return func(ctx context.Context, idempotencyKey string, o Order) error {
//			return nil // call your mail provider here
//		}, nil
//	}
//
//	func main() { service.Main("shop", carts, receipts, service.Provide(newMailer)) }
//
// Outside a handler, call [Job.Enqueue]. [Cron] adds a job on a schedule, and [Reply] sends a job's result to the
// entity that added it. A job that keeps failing becomes a [DeadLetter]. See docs/jobs.md. For work with several
// steps, see package [github.com/banyan-go/banyan/workflow].
//
// # Test an entity and a job
//
// servicetest.RunService takes the same declarations and options as service.Main, and runs them on several nodes
// inside the test, with virtual time. c.On(i) returns a context for calls from node i:
//
//	package main
//
//	import (
//		"context"
//		"testing"
//		"time"
//
//		"github.com/banyan-go/banyan"
//		"github.com/banyan-go/banyan/service"
//		"github.com/banyan-go/banyan/service/servicetest"
//	)
//
//	func TestCheckout(t *testing.T) {
//		mailed := make(chan Order, 10)
//		fakeMailer := service.Provide(func(context.Context, *service.Service) (Mailer, error) {
//			return func(_ context.Context, _ string, o Order) error {
//				mailed <- o
//				return nil
//			}, nil
//		})
//		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
//			if _, err := banyan.Call(c.On(0), carts.Of("ann"), AddItem{"tea"}); err != nil {
//				t.Fatal(err)
//			}
//			order, err := banyan.Call(c.On(1), carts.Of("ann"), Checkout{})
//			if err != nil || len(order.Items) != 1 {
//				t.Fatalf("Checkout = %v, %v; want one item", order, err)
//			}
//			c.Pass(10 * time.Second) // advances virtual time, so that the job runs
//			if len(mailed) == 0 {
//				t.Error("no receipt was sent")
//			}
//		}, carts, receipts, fakeMailer, servicetest.FewShards())
//	}
//
// To test failover, kill the entity's node with c.Kill(c.Where(carts, "ann")), and call through another node. See
// docs/testing.md.
//
// # Run one process in the cluster
//
// [Singleton] declares a process of which the cluster runs one instance. Its constructor and messages have the same
// form as those of an entity:
//
//	var scheduler = place.Singleton("scheduler", NewScheduler)
//
//	n, err := banyan.Call(ctx, scheduler, Next{})
//
// There is no coordinator. Nodes compete for a name in the database ([db.Names]), which at most one of them holds
// at a time. The hash of the name decides which node tries first, so singletons are spread over the nodes. Adding a
// node does not move any of them.
//
// # Save state
//
// Entities and singletons are [Transactional] by default. Each turn is a transaction: its replies and casts are sent
// when its changes are durable, and an error rolls them back. If replies must not wait for a commit, and a crash may
// lose recent changes, use [SavedEvery] or [SavedOnMove]. [Saved] waits for the commit, but does not roll back. Each
// of these options accepts a [Store] to use instead of the database. With [Unsaved], which is the default for the
// children of a tree, nothing is saved, and each start begins with the constructor's result.
//
// The saved state consists of the exported fields, or of the result of a Snapshot method; see [Snapshotter].
// [Start] refuses an unexported field, unless it is a function, a channel or a lock, or is tagged `place:"-"`. At a
// start the constructor runs first, and then the fields are set or Restore is called. If the stored state cannot be
// read, the start fails and the stored state is left unchanged. A turn that panics or is interrupted is never
// saved. Use a [Map] to store a large collection element by element.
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
// [Remind], [RemindEvery] and [RemindCron] store a reminder: a message from an entity to itself, which is handled
// by its Cast method. A reminder survives restarts, and starts the entity if necessary.
//
// # Make a message take effect exactly once
//
// [Post] sends a message to another entity or singleton; it commits with the sender's turn and takes effect exactly
// once. A post that keeps failing becomes a [DeadLetter].
//
// A turn, a job, a workflow step, a log entry or a request with an Idempotency-Key may run several times. Each call,
// post and job that it sends with its context takes effect once. A different message in place of an earlier one fails
// with [ErrKeyReused], so take ids from [NewID], and name a message with [Once] if it is meant to be new. See
// docs/failures.md.
//
// # Query and watch
//
// [Kind.Peek], [Kind.Keys], [Kind.Count] and [Kind.Watch] read committed states from any node, without starting a
// process. [IndexBy] lists entities in pages, and [Unique] ensures that only one entity has a given value. Use
// [Index] only to query a range of values. See docs/queries.md.
//
// # Keep a history
//
// [Log] gives each entity a list of entries. [KeyLog.Append] adds an entry as part of the turn. [KeyLog.Page] and
// [KeyLog.Follow] read the entries of one key, and [KeyLog.Consume] processes those of all keys. See docs/queries.md.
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
// that has stopped gracefully, or through [Supervisor.Stop], stays stopped. See docs/entities.md.
//
// # Handle failover
//
// A singleton reacts to failures and moves as follows:
//
//   - If it exits, it restarts on its node. After four exits in five seconds, another node may take over.
//   - If it fails to start four times in a row, another node may take over.
//   - If its node dies, it fails over within the lease time, or immediately if the node is known to have exited.
//   - If its node drains, it stops between two turns, Terminate runs, and it starts on another node.
//   - [Remote.Move] does the same, but starts it on the named node, where it then stays.
//   - If a preferred node returns, the singleton moves there only if it has [Takeover].
//   - If its node is partitioned, it is killed when the lease expires, before another node may start it.
//
// Meanwhile, callers wait until their deadline, which is five seconds for a cast whose context has none. The error
// then matches [banyan.ErrNotDelivered], and usually [ErrNowhere]. A call that a process cannot answer in time
// fails with [ErrOverloaded].
//
// A call that was being handled when the process exited is resent if the process is [Transactional], and takes
// effect once. A [banyan.Idempotent] message is also resent. Otherwise the caller gets a [banyan.ProcessError].
// When a turn runs again, its calls to saved processes return their earlier outcomes; see [TurnID].
//
// A cast waits until the process is assigned to a node, but not for its constructor. It is lost if that start
// fails, or if it reaches another node between two starts. Use a call or a post for a message that must arrive.
// The cast of a [Transactional] handler to a saved entity or singleton is not lost, because it is stored as a post.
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
// [Placer.List] and "banyan place ls" show which node holds each process. docs/troubleshooting.md explains errors
// and log messages.
//
// # Build tools for operators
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
