// SPDX-License-Identifier: Apache-2.0

// Package pubsub provides typed publish/subscribe and presence across a cluster.
//
// A family of topics has a name and a type. A topic is any string, and exists while it is in use. Every operation
// takes its node from ctx, see [banyan.NodeOf]. Nothing needs to be started: the first use on a node starts a process
// there, which stops with the node.
//
// # Publish a message
//
//	var chat = pubsub.NewTopics[Message]("chat")
//
//	err := chat.Publish(ctx, "room1", Message{From: "ann", Text: "hello"})
//
// In a handler, pass self as ctx. An entity then publishes when its turn commits.
//
// # Subscribe to a topic
//
//	sub, err := chat.Subscribe(ctx, "room1")
//	if err != nil {
//		return err
//	}
//	defer sub.Close()
//	for msg, err := range sub.All() {
//		if err != nil {
//			return err // such as ErrLagged
//		}
//		...
//	}
//
// To show a state and its changes, subscribe first and read the state afterwards.
//
// # Track who is present
//
//	var viewers = pubsub.NewPresence[Viewer]("viewers")
//
//	leave, err := viewers.Join(ctx, "event1", "ann", Viewer{Device: "phone"}) // until ctx is done, or leave
//	members, err := viewers.List(ctx, "event1")
//	for snapshot, err := range viewers.Watch(ctx, "event1") { ... }
//
// # Receive in a process
//
// [Topics.Deliver] and [Presence.Deliver] send to the mailbox of the calling process, for as long as it runs:
//
//	_, err := chat.Deliver(self, "room1")    // Info receives Message[T], and Gap if messages were lost
//	_, err = viewers.Deliver(self, "event1") // Info receives Change[M]
//
// # Guarantees
//
//   - Delivery is at most once. Messages are not stored or replayed.
//   - A subscriber receives the messages of one publisher, a goroutine or a process, in order. There is no order
//     between publishers, and an entity that moves to another node is a new publisher.
//   - A slow subscriber or node never blocks a publisher or another subscriber. A subscription that misses messages
//     because it or its node is too slow fails with [ErrLagged].
//   - Every message and all metadata that a caller receives is its own copy. It is encoded and decoded as package etf
//     describes, also within one node. Between Go nodes it keeps the types in its interfaces, its empty slices and its
//     time zones: see docs/wire.md.
//   - Nodes that stay connected converge on the same members.
//
// # When a node fails
//
// Messages between two nodes are lost while the nodes are not connected, and so are those in transit when the
// connection closes. When the nodes reconnect, the subscriptions of the topics concerned fail with [ErrLagged], before
// any later message. The others stay open.
//
// A node that has crashed cannot say what was lost. If a node that uses this package restarts or stays away for 30
// seconds, without having stopped gracefully, all subscriptions on the other nodes fail with ErrLagged.
//
// A subscription also fails if a node publishes to its topic before the two nodes first connect. One that began after
// the message stays open.
//
// The members of a node are removed when the connection to it closes, and return when it reconnects. Package cluster,
// which every service runs, closes the connection to a node that is powered off, paused or cut off within a few
// seconds. Without it, that takes the tick time of package dist. A draining node keeps its subscribers and members.
//
// # Limits
//
// A request beyond these limits fails immediately with [ErrLimit]:
//
//	topic, member ID                    255 bytes
//	encoded message                     1 MiB
//	hints of a message                  4 MiB
//	encoded metadata                    4 KiB
//	hints of metadata                   16 KiB
//	topics with subscribers, per node   100,000
//	members, per node that they join    100,000
//
// A subscriber may be 4,096 messages or 8 MiB behind, and a node 32 MiB behind each publishing node.
//
// # Costs
//
// A message is encoded once, sent once to each node that has subscribers, and copied for each subscriber. The first
// subscriber of a topic on a node, the last one to close, and each join and leave send one small update to every node
// that uses this package. A node that has published to the topic answers the first subscriber with one. Each node
// stores all members. Nothing is sent or scheduled while idle.
//
// # Debugging
//
// The process is registered as banyan_pubsub. [banyan.Inspect] shows how many topics have subscribers on its node, how
// many members joined there, the number of peers, and the bytes that are queued for them. If the process is killed,
// the node's subscriptions and watches fail with [banyan.ErrNoProcess] and its members leave. The next use starts a
// new process.
package pubsub
