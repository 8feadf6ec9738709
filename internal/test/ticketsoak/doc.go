// SPDX-License-Identifier: Apache-2.0

// Command ticketsoak runs examples/15-tickets as three processes on loopback, injects faults under load, and audits
// the result. It needs Linux. Partitions also need root, ip and nft: the command then moves into a new network
// namespace, so its firewall rules affect nothing else.
//
//	go run ./internal/test/ticketsoak                                     ten minutes
//	go run ./internal/test/ticketsoak -for 2m -faults kill,pause,drain    without root
//	go run ./internal/test/ticketsoak -store postgres                     contrib/postgres/tickets; from the root
//	go run ./internal/test/ticketsoak -store pgbouncer                    the same through PgBouncer
//	go run ./internal/test/ticketsoak -store cockroach                    with cockroach in PATH
//
// # Phases
//
// Failover comes first. Each node in turn is killed while clients use the other two. Half of the requests have no
// idempotency key, and every request must succeed at its first attempt.
//
// Then random faults follow, one at a time. Clients use all nodes, and retry with Idempotency-Key until they have a
// definite answer.
//
//	kill       SIGKILL for one node
//	killall    SIGKILL for all nodes
//	pause      SIGSTOP for one node
//	partition  all that one node sends to the others is dropped, while clients still reach it
//	drain      SIGTERM for one node, which must exit with status 0
//
// On PostgreSQL, which has a synchronous standby, and on three nodes of CockroachDB there are more:
//
//	replace    SIGKILL for all nodes, which come back under new names
//	loss       one node cannot reach the database, and the others lose a fifth of their packets
//	restart    the primary crashes or shuts down, in turns
//	promote    the primary crashes, the standby is promoted, and the primary becomes its standby
//	dbkill     SIGKILL for a node of CockroachDB
//
// # Audit
//
// When no purchase is pending, the records of the clients are compared with the shop and its logs:
//
//   - Each balance equals the wallet's deposits minus the price of its seats.
//   - The order numbers of each event have no gap and no duplicate, so no purchase ran twice or was lost.
//   - Each sold seat has a receipt, always with the same id, for an order that a client placed. No other seat has one.
//   - Each order of a wallet with ample funds was sold, unless its hold expired.
//   - There are no dead letters.
//
// After a failure the logs and the data of the nodes are kept.
package main
