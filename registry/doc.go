// SPDX-License-Identifier: Apache-2.0

// Package registry runs a process for each connection of a service, and finds it by key from any node.
//
// # Serve a connection
//
// Declare a registry with the state type of its processes, and pass it to service.Main:
//
//	type Socket struct{ conn net.Conn }
//
//	var sockets = registry.New[*Socket]("socket")
//
//	func main() { service.Main("devices", sockets, service.TCP(serve)) }
//
// In the handler of a TCP connection or a WebSocket, call [Registry.Serve] with the key and a function that reads:
//
//	func serve(ctx context.Context, conn net.Conn) {
//		lines := bufio.NewScanner(conn)
//		if !lines.Scan() {
//			return
//		}
//		id := lines.Text() // a real service would authenticate it, and set deadlines
//		err := sockets.Serve(ctx, id, conn, &Socket{conn}, func(context.Context, banyan.Ref[*Socket]) error {
//			for lines.Scan() {
//				log.Printf("%s sent %q", id, lines.Text())
//			}
//			return lines.Err()
//		})
//		log.Printf("%s disconnected: %v", id, err)
//	}
//
// # Send it a message
//
// The handler of a message runs in the connection's process:
//
//	type Command struct{ Text string }
//
//	func (m Command) Call(s *Socket, _ *banyan.Self) (int, error) { return fmt.Fprintln(s.conn, m.Text) }
//
//	func init() { banyan.RegisterCall[Command]("%socket_command") }
//
// Call it from any node. The error is [ErrOffline] if the key has no connection.
//
//	n, err := banyan.Call(ctx, sockets.Of(id), Command{Text: "reboot"})
//
// To reply only when the client has answered, call [banyan.Defer] in the handler. The function that reads can cast the
// answer to the process, whose Ref it is given.
//
// docs/live.md is the guide.
//
// # Guarantees
//
//   - A key has one connection, and the newest wins. The process of the older one is stopped before the newer one can
//     be reached. The age of a WebSocket or a service.TCP connection counts from its arrival, which on Linux includes
//     the wait to be accepted. That of any other counts from the call of Serve. Of two that arrive within about
//     10 ms, either may win.
//   - Each message looks up its key in the database, so none that is sent after a replacement goes to the older
//     connection.
//   - A process handles its mailbox before it stops, for up to five seconds. A newer connection waits for that and for
//     Terminate. Meanwhile the key is offline.
//   - A node that does not answer within two seconds is not waited for, and the clocks decide which connection is
//     newer. If its own loses, that gets no further messages, and is closed about a minute after that node can read
//     the database again.
//   - While the database is unavailable, connections stay open. No key can be claimed or looked up.
//
// # Costs
//
// A connection has two processes, and uses the goroutine of its handler. It costs a commit when it opens and when it
// closes, a read each minute, and for each message a read and a round trip to its node. A cast that waits for a commit
// or uses [banyan.NoWait] skips the round trip. All nodes are notified when a connection opens, in at most ten batches
// a second from each.
package registry
