// SPDX-License-Identifier: Apache-2.0

// Package service is a clustered service in a few lines:
//
//	var carts = place.Entities("cart", NewCart, place.Transactional())
//
//	func main() { service.Main("shop", carts, service.HTTP(routes)) }
//
// Main starts what a node of a service has: the node and its links, membership, process groups, the database, placed
// processes, HTTP with /health/live and /health/ready. It takes them in the right order, says what it waits for, and
// answers 503 until all is there. At SIGTERM or Ctrl-C the node drains: what it has moves to others, requests on
// their way are answered, and the program ends with 0. It ends with 1 if something failed, with 2 if the command line
// is wrong.
//
// # Configuration
//
// Every setting is a flag and a variable, like -http and BANYAN_HTTP; the flag counts if both are there. -print-config
// shows all with their sources, -help what they mean. Without any the service is one node that keeps its data in a
// folder. With the names of three it is a cluster:
//
//	shop -node a@10.0.0.1 -nodes a@10.0.0.1,b@10.0.0.2,c@10.0.0.3        # and so on b and c
//
// Nodes on one machine find each other by a folder, -meet. All need the same cookie: see package dist.
//
// Register what travels between nodes, as by banyan.RegisterCall: one node works without that, three do not.
// docs/service.md has a whole program, docs/configuration.md all settings.
//
// # In production
//
// -port fixes the port between nodes, -admin serves metrics, pprof and the observer, and -backup-dir schedules backups.
// Under systemd, a unit of Type=notify learns when the node is ready. [Open] starts a node in a program that has its
// own server. docs/operations.md has the steps.
//
// # Check a build before you deploy it
//
//	shop -check-state shop.backup
//
// lists the stored states in a backup that this build could not start, and exits with 1 if there are any. It restores
// the backup into a temporary directory. It starts no node, and runs no constructor and no [Provide], [Before] or
// [Start] function.
//
// # In a handler
//
// r.Context() is the context for calls. [Answer] writes what a call has given, or what has gone wrong. [Events] sends
// news to a browser for as long as it listens.
//
// # Dependencies
//
// [Provide] gives each node a value, such as a mail client, and [Use] returns it from any context of that node: the
// self of a handler or constructor, or r.Context(). Use[*db.DB] needs no Provide.
//
//	service.Main("shop", carts, service.Provide(newMailer))
//
//	err := service.Use[Mailer](self).Send(self, "ann@example.com", "Your order has shipped")
//
// # What can be replaced
//
// [With] takes options of the node, such as another transport. [Before] adds processes that every node has, and [Start]
// what is to be done when all runs. A part that is left out costs nothing but its start. If you need other parts, or
// another order, start them yourself: Run does nothing that the packages cannot do alone.
package service
