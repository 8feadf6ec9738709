// SPDX-License-Identifier: Apache-2.0

// Package service runs a program as a node of a Banyan cluster, with a replicated database, entities, jobs, an HTTP
// server, health checks and graceful shutdown. [Main] starts all of them.
//
// The next three sections form a complete program: a shop whose carts are entities, and which sends mail from a job.
//
// # Declare an entity
//
// An entity is a process for one key, such as a user's cart. It starts with its first message, runs on one node of the
// cluster, and handles one message at a time. A message is a type with a Call method, which is its handler.
//
//	package main
//
//	import (
//		"context"
//		"log"
//		"net/http"
//
//		"github.com/banyan-go/banyan"
//		"github.com/banyan-go/banyan/place"
//		"github.com/banyan-go/banyan/service"
//	)
//
//	// Cart is the state of one cart. Its exported fields are stored.
//	type Cart struct{ Items []string }
//
//	func newCart(context.Context, *banyan.Self) (*Cart, error) { return &Cart{}, nil }
//
//	var carts = place.Entities("cart", newCart)
//
//	// AddItem adds an item to a cart. The reply is the number of items.
//	type AddItem struct{ Item string }
//
//	func (m AddItem) Call(c *Cart, self *banyan.Self) (int, error) {
//		c.Items = append(c.Items, m.Item)
//		err := mails.Add(self, Mail{To: place.Key(self), Text: "You added " + m.Item})
//		return len(c.Items), err
//	}
//
//	func init() { banyan.RegisterCall[AddItem]("%cart_add") }
//
// Each message is a transaction, called a turn. The new state and the jobs that the handler has added
// commit before the reply is sent, and an error rolls them back.
//
// Register every message that is sent between nodes, with [banyan.RegisterCall] or [banyan.RegisterCast], under a name
// that never changes. A single node works without that, but a cluster does not. If the name begins with "%", the
// message can gain fields later.
//
// # Declare a job
//
// A job is a stored task that has an effect outside the cluster. It runs after the commit, and is retried if it fails.
// It runs at least once, so use [place.JobID] as an idempotency key. This job gets its Mailer from [Use], so that a
// test can replace it.
//
//	type Mail struct{ To, Text string }
//
//	var mails = place.Jobs("mail", func(ctx context.Context, m Mail) error {
//		send := service.Use[Mailer](ctx)
//		return send(ctx, place.JobID(ctx), m)
//	})
//
//	type Mailer func(ctx context.Context, id string, m Mail) error
//
//	func newMailer(context.Context, *service.Service) (Mailer, error) {
//		return func(_ context.Context, id string, m Mail) error {
//			log.Printf("mail %s to %s: %s", id, m.To, m.Text) // call your mail provider here
//			return nil
//		}, nil
//	}
//
// # Run the service
//
// Pass the declarations and options to [Main]. Keep them in a variable, so that tests can run the same service.
//
//	var parts = []any{carts, mails, service.Provide(newMailer), service.HTTP(routes)}
//
//	func main() { service.Main("shop", parts...) }
//
//	func routes(*service.Service) http.Handler {
//		mux := http.NewServeMux()
//		mux.Handle("POST /carts/{user}/{item}", service.Handle(func(r *http.Request) (int, error) {
//			add := AddItem{Item: r.PathValue("item")}
//			return banyan.Call(r.Context(), carts.Of(r.PathValue("user")), add)
//		}))
//		return mux
//	}
//
// Start it with "go run .". It listens on 127.0.0.1:8080, and stores its data in the directory shop-data. When it has
// logged "service started", add an item:
//
//	curl -X POST http://127.0.0.1:8080/carts/ann/tea
//
// # Test a service
//
// Package [github.com/banyan-go/banyan/service/servicetest] runs several nodes in one test, with virtual time and a
// simulated network. Its documentation has a complete test of this program.
//
// # Find a function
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
// tests it. docs/start.md is a longer tutorial. A service always has a database. For a node without one, use package
// boot.
//
// # Start and stop
//
// [Main] starts the node, membership, process groups, the database, placed processes (entities and singletons), and an
// HTTP server with /health/live and /health/ready. It logs what it is waiting for, and responds with 503 until
// everything is ready. On SIGTERM or Ctrl-C the node shuts down gracefully: its processes move to other nodes, requests
// in flight finish, and the program exits with 0. It exits with 1 after a failure, and with 2 if the command line is
// invalid.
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
// # Handle HTTP requests
//
// Pass r.Context() to calls. [Handle] writes a result or an error as the response, and [Error] declares an error with
// its status. What a request with an Idempotency-Key header sends takes effect once.
//
// A handler that needs the http.ResponseWriter calls [Answer] instead. [Stream] sends the states of an entity, or the
// entries of a log, as server-sent events. [Events] does so for a channel.
//
// # Inject dependencies
//
// [Provide] gives each node a value, such as a mail client. [Use] returns it from any context of that node: the self of
// a handler or constructor, or r.Context(). Use[*db.DB] needs no Provide.
//
// # Embed a node, or call one
//
// [Open] starts a node in a program that has its own server. [Dial] connects a program that is not a member of the
// cluster. See docs/service.md.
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
package service
