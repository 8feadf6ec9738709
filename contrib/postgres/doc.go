// SPDX-License-Identifier: Apache-2.0

// Package postgres keeps the states of placed processes in PostgreSQL, where a team has its data already:
//
//	pool, err := pgxpool.New(ctx, url)
//	store, err := postgres.New(ctx, pool, "carts")
//	var carts = place.Entities("cart", NewCart, place.Transactional(store))
//
// There is one row for each process. Its column state is JSON, to be queried; what is read again is in the column
// data. The holder's token stands beside it, and is compared in the statement that writes, so who has lost the
// place writes nothing. The tokens, and who runs where, stay in Banyan's own database.
//
// # Concurrency
//
// A Store may be used from any goroutine.
//
// # Guarantees
//
// What Save has returned for is committed. A connection that is lost in the middle is no error: the statement is
// repeated until it is known to be carried out, which changes nothing more, or its context ends.
//
// # Not guaranteed
//
// Servers that speak PostgreSQL's protocol, as CockroachDB, should do: the statements are plain. That is from their
// documentation, and was not tried.
//
// # Costs
//
// A statement when a process starts, and one for each message that has changed it.
package postgres
