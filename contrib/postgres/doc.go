// SPDX-License-Identifier: Apache-2.0

// Package postgres stores a Banyan service in PostgreSQL. docs/postgres.md is the guide.
//
// # Store everything in PostgreSQL
//
// With [Backend] and a URL in BANYAN_POSTGRES, nodes need no disks:
//
//	service.Main("shop", carts, service.HTTP(routes), postgres.Backend())
//
// # Query the views
//
// The JSON in the views _entities, _elements and _logs is a copy of what is stored, so it differs from encoding/json:
//
//   - It has every saved field under its stored name, whatever its json tag says.
//   - Values with a binary marshaler are hexadecimal. So are strings and bytes that are not UTF-8 or contain NUL.
//   - A duration is nanoseconds, a value in an interface may be [type, value], and a place.Map is an internal number.
//   - It is NULL if a Snapshot method returns something other than JSON, or if jsonb cannot hold it.
//
// A singleton has its name as the kind. Queries of _logs scan the table _rows; order them by cursor within a key.
//
// The same views with the suffix _v2 show json.RawMessage as JSON, and all other bytes in hexadecimal. They need the
// column "typed jsonb" in _rows. If that table is published, add the column yourself, first on the subscribers.
// CockroachDB has neither _logs nor these views.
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
