// SPDX-License-Identifier: Apache-2.0

// Package postgres stores a Banyan service in PostgreSQL. docs/postgres.md is the guide.
//
// # Store everything in PostgreSQL
//
// With [Backend] and a URL in BANYAN_POSTGRES, nodes need no disks:
//
//	service.Main("shop", carts, service.HTTP(routes), postgres.Backend())
//
// # Store only the states
//
// A [Store] keeps the states of a kind in one table, while tokens and placement stay in the embedded database.
// [New] says when to choose it.
//
// There is a row for each process. The column data is read back, and the column state is JSON for queries. It costs
// one statement when a process starts, and one for each message that changes the state.
//
// # Concurrency
//
// A Store is safe for concurrent use.
//
// # Guarantees
//
// A state is committed when Save returns nil. A statement whose connection is lost is repeated until its context is
// done. A statement of an earlier holder, or one that arrives after a later one, changes nothing.
//
// # Not guaranteed
//
// A failover with asynchronous replication can lose committed states. Store is not tested on CockroachDB.
package postgres
