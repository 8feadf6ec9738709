// SPDX-License-Identifier: Apache-2.0

// Package route provides routers, which balance messages over servers of one type, and pools, which keep such servers
// running on several nodes.
//
//	r := route.New(node, pg.In[*Stock](pg.Default, "stock"))       // or banyan.Refs(a, b), or a pool's workers
//	left, err := banyan.Call(ctx, r, Take{"tea", 2})               // one target, chosen by load
//	left, err = banyan.Call(ctx, r.Key("user-42"), Take{"tea", 2}) // always the same target for this key
//
//	tree := supervisor.New("shop", supervisor.OneForOne,
//		route.Pool("reader", NewReader, 12, route.Spread(route.Node)))
//	readers := route.New(node, route.Workers[*Reader]("reader", ""))
//
// # Routers
//
// A [Router] is a banyan.Dest, so Call and Cast accept it. It is also a banyan.Many of all usable targets:
// banyan.CallAll calls all of them, [Gather] waits for the first few replies, and [Broadcast] casts to all. The default
// [Policy] is [Adaptive]. Every policy avoids draining nodes, respects [Locality], temporarily
// ejects failing or silent targets ([Ejection]), and ramps up new ones ([SlowStart]). A policy that looks at load also
// avoids a target that returns more errors than the others.
//
// A message that was certainly not delivered is retried on each other target once, within the call's deadline. A
// message with an unknown outcome is retried only if it is banyan.Idempotent. Such calls can also be hedged; see
// [Hedge]. A cast to a key of a pool is not retried if that would break its order; see [Router.Key].
//
// # Pools
//
// A [Pool] is a child of a supervisor. It starts workers on the nodes, replaces those that crash or lose their node,
// and rebalances them one at a time when nodes join or drain. [Explain] reports their placement, and [Follow] each
// move. [Backoff] delays restarts while a dependency is down.
//
// # Concurrency
//
// A Router is safe for concurrent use and has no goroutine. A pool has one coordinator, and a process on each node.
//
// # Guarantees
//
//   - A routed message is handled at most once unless it is Idempotent, and each call returns one reply or one error.
//     When nothing is in flight, Sent is the sum of the other counts in [Stats].
//   - Routers stop sending to a node as soon as their own node knows that it is draining. After
//     banyan.Node.SetDraining, which package cluster calls, that takes one round trip. The workers of a pool keep
//     their keys until they have moved, and serve if no others are left.
//   - Ejection keeps at least the configured share of targets, and always at least one.
//   - Routers with the same targets choose the same one for a key, unless a target is overloaded or new. When a target
//     is added or removed, only its keys move; those of a new target move during its slow start. In a pool, keys
//     follow a worker that moves.
//   - When a worker moves or its pool stops, each message that a router has accepted for it is handled once.
//   - A pool survives the loss or drain of any node, if another has called Pool.
//   - A worker that exits because its node stops or is lost does not count as a crash. If no node is eligible, the pool
//     waits for one.
//   - User functions are called without locks, and a panic in one does not stop the router or the pool.
//   - A pool exits after its workers. They are killed if a message or Terminate takes longer than its Patience.
//   - A pool's restart intensity counts crashes on all nodes together, except on those that it has set aside.
//     With Backoff, it counts none.
//   - Rebalancing always terminates.
//
// # Not guaranteed
//
// A router estimates load from its own messages, and from the queue length and service time that replies report. Erlang
// servers do not report these. [LeastLoaded] also asks the targets' nodes before long calls, but a target can get busy
// between the answer and the call.
//
// Each side of a partition runs all workers of a pool. Use package place for a process that must run at most once. A
// cast to a worker's Ref, and not through a router or Broadcast, is lost if that worker has moved.
//
// # Costs
//
// Choosing a target scans all targets once or twice under a lock, which suits up to a few hundred. While messages flow,
// the list of targets is refreshed every 50 ms; a pool sends its changes instead. Before a long call, LeastLoaded asks
// up to eight nodes, which usually takes one or two round trips.
package route
