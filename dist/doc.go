// SPDX-License-Identifier: Apache-2.0

// Package dist implements Erlang's distribution protocol. It connects a Banyan node to other Banyan nodes and to
// Erlang/OTP nodes, which see it as a hidden node by default. It is tested with OTP 25 to 29.
//
//	node, err := banyan.Start("shop@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{Cookie: "secret"})))
//
// In identifiers such as LinkBuffer and banyan.ErrLinkFull, "link" means a connection between nodes.
//
// # Concurrency
//
// All methods of Transport and of its connections are safe for concurrent use. A connection has three goroutines: a
// writer, a reader and a timer. The transport has one that accepts, one per handshake, and one or two that keep the
// name registered with epmd. Close stops them and waits for them. A connection's reader calls the runtime
// (transport.Port), so its signals are delivered in order.
//
// # Guarantees
//
//   - Signals from one sender on one connection arrive in the order sent. A message above 64 KiB is fragmented, and
//     interleaved with the messages of other senders.
//   - A sender that outpaces the network gets ErrLinkFull. Exit and down signals are always accepted; a peer that lets
//     megabytes of them accumulate is disconnected. A peer that does not read blocks only those who send to it.
//   - The loss of a connection is reported once, after its last signal. The next call reconnects. A connection
//     requested with Transport.Keep reconnects automatically.
//   - No input from a peer, with or without the cookie, causes a panic or unbounded memory use; see Config. A peer
//     without the cookie cannot close an existing connection.
//   - A peer is disconnected after 1.25 tick times of silence. An otherwise idle node answers within half a second, so
//     that a peer with a shorter tick time stays connected.
//   - With Config.TLS, all traffic is encrypted, and both sides must present a certificate for their host as well as
//     the cookie.
//
// Delivery is not guaranteed: as in Erlang, buffered signals are lost when a connection breaks. Without Config.TLS
// there is no confidentiality or integrity. A peer that has the cookie can send to any process.
//
// # Extensions
//
// Banyan nodes can exchange heartbeats more often than ticks (Transport.Beat), and connect through a third node
// (Transport.PeerVia). These extensions are never sent to Erlang nodes. See docs/internals/protocol.md.
//
// # Costs
//
// A connection holds goroutine stacks of a few kilobytes, 64 KiB of atom caches and a 128 KiB read buffer. Sending a
// small message of a flat type does not allocate. TLS adds encryption, up to 128 KiB of buffers on a busy connection,
// and a check of its files at each handshake.
//
// While a program has connections, the garbage collector allows 16 MB of additional garbage, unless the memory limit is
// below 256 MB. A small heap would otherwise be collected hundreds of times per second.
package dist
