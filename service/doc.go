// SPDX-License-Identifier: Apache-2.0

// Package service runs a clustered service in a few lines:
//
//	var carts = place.Entities("cart", NewCart, place.Transactional())
//
//	func main() { service.Main("shop", carts, service.HTTP(routes)) }
//
// # Start here
//
// Most programs need only these names:
//
//   - Run the service: [Main].
//   - Serve HTTP: [HTTP], [Handle], [Error].
//   - Make a request safe to repeat: [Once].
//   - Push changes to a browser: [Stream].
//   - Inject a dependency: [Provide], [Use].
//   - Run a node within your own server: [Open].
//   - Call the service from another Go program: [Dial].
//   - Work with Elixir: [Expose], [Perform].
//
// Package place declares the entities and jobs of a service, package workflow its workflows, and package servicetest
// tests it. A service always has a database. For a node without one, use package boot.
//
// # Start and stop
//
// [Main] starts the node, membership, process groups, the database, placed processes, and an HTTP server with
// /health/live and /health/ready. It logs what it is waiting for, and responds with 503 until everything is ready. On
// SIGTERM or Ctrl-C the node shuts down gracefully: its processes move to other nodes, requests in flight finish, and
// the program exits with 0. It exits with 1 after a failure, and with 2 if the command line is invalid.
//
// # Configure a node
//
// Every setting has a flag and an environment variable, such as -http and BANYAN_HTTP. The flag takes precedence. -help
// describes the settings, and -print-config shows their values and sources. By default the service is a single node
// that stores its data in a directory. See docs/configuration.md.
//
// # Form a cluster
//
//	shop -node a@10.0.0.1 -nodes a@10.0.0.1,b@10.0.0.2,c@10.0.0.3 # likewise on b and c
//
// All nodes need the same cookie; see -cookie-file. Nodes on one machine find each other through the directory -meet.
//
// Register every message that is sent between nodes, with banyan.RegisterCall or banyan.RegisterCast. A single node
// works without that, but a cluster does not. docs/start.md builds a complete program.
//
// # Handle HTTP requests
//
// Pass r.Context() to calls. [Handle] writes a result or an error as the response, and [Error] declares an error with
// its status. [Once] makes a call idempotent by the request's Idempotency-Key header.
//
//	mux.Handle("POST /carts/{user}/{item}", service.Handle(func(r *http.Request) (int, error) {
//		return banyan.Call(r.Context(), carts.Of(r.PathValue("user")), AddItem{r.PathValue("item")}, service.Once(r))
//	}))
//
// A handler that needs the http.ResponseWriter calls [Answer] instead. [Stream] sends the states of an entity, or the
// entries of a log, as server-sent events. [Events] does so for a channel.
//
// # Inject dependencies
//
// [Provide] gives each node a value, such as a mail client. [Use] returns it from any context of that node: the self of
// a handler or constructor, or r.Context(). Use[*db.DB] needs no Provide.
//
//	service.Main("shop", carts, service.Provide(newMailer))
//
//	err := service.Use[Mailer](self).Send(self, "ann@example.com", "Your order has shipped")
//
// # Embed a node, or call one
//
// [Open] starts a node in a program that has its own server. [Dial] connects a program that is not a member of the
// cluster. See docs/embedding.md.
//
// # Work with Elixir
//
// With -erlang, Erlang and Elixir nodes can call entities and singletons. [Expose] also lets them read states and logs,
// enqueue jobs and start workflows. [Perform] runs the jobs of a type in an Elixir module. See docs/elixir.md.
//
// # Customize startup
//
// [With] passes options to the node, such as another transport. [Before] starts processes that every node runs, and
// [Start] runs a function once everything has started. If you need different components or a different order, start the
// packages yourself.
//
// # Run in production
//
// -port fixes the port between nodes, -admin serves metrics, pprof and the observer, and -backup-dir schedules backups.
// A systemd unit of Type=notify is notified when the node is ready. See docs/operations.md, and docs/troubleshooting.md
// for errors and log messages.
//
// # Check a build before you deploy it
//
//	shop -check-state shop.backup
//
// This lists the stored states in a backup that the build could not start, and exits with 1 if there are any. It
// restores the backup into a temporary directory. It starts no node, and runs no constructor and no [Provide], [Before]
// or [Start] function.
//
// # Test a service
//
// Package servicetest runs several nodes in one test, with virtual time and a simulated network.
package service
