// SPDX-License-Identifier: Apache-2.0

package db

import "github.com/banyan-go/banyan/db/internal/liveness"

// DB is an open database, as returned by [Open] and [Start]. It is safe for concurrent use.
type DB struct {
	//lint:ignore U1000 friend.Of uses it
	grant
	handle databaseHandle
}

// databaseHandle is always a *database. It keeps that type, and with it Pebble's generic types, out of the packages
// that import this one (ADR 066). So no field or method of an exported type may mention database.
type databaseHandle interface{ isDatabase() }

func (*database) isDatabase() {}

// databaseOf is not a method, because the compiler reads the signatures of all methods.
func databaseOf(db *DB) *database { return db.handle.(*database) }

func newDatabase() *database {
	d := &database{closed: make(chan struct{}), clock: liveness.NewClock()}
	d.DB = &DB{handle: d}
	return d
}
