// SPDX-License-Identifier: Apache-2.0

package dbhook

import "context"

// API is implemented by package db. DB is *db.DB and Tx is *db.Tx.
type API[DB, Tx any] struct {
	// Upgraded reports whether the database's version allows rows by shard, as far as the local replica knows.
	Upgraded func(DB) bool
	// ConfirmUpgraded is Upgraded as of a moment during the call. In a database that is being created it first waits
	// briefly for the founders to agree on a version.
	ConfirmUpgraded func(context.Context, DB) (bool, error)
	// SeedTokens makes the fencing tokens of a new database higher than those of any database created before it.
	SeedTokens func(context.Context, DB) error
	// Narrow declares that each range of a transaction lies in the slot of its first key.
	Narrow func(Tx)
	// Reached returns the version of a transaction that the local replica of a group has applied, or 0.
	Reached func(d DB, group uint64) uint64
	// ResolvePrepared waits until the rows of all committed transactions over several groups have been written.
	ResolvePrepared func(context.Context, DB) error
	// Partition returns a partition key that maps to a slot from 0 to Slots-1. Adjacent slots share a group.
	Partition func(slot int) []byte
}

// A partitioned table has Slots slots, in equal ranges over Groups Raft groups.
const (
	Slots  = 4096
	Groups = 8
)

// Hooks is the [API], set when package db is initialized.
var Hooks any //lint:any an API of the types of db

// StartFunc is db.Start on a fixed directory, which replaces Options.Dir. Node is *banyan.Node, Options is db.Options
// and DB is *db.DB. The caller must close one database before it starts the next.
type StartFunc[Node, Options, DB any] func(context.Context, Node, Options) (DB, error)

// InMemory is a function without arguments that returns a [StartFunc] on a new directory in memory. The directory keeps
// its files after the database is closed. InMemory is set when package db is initialized.
var InMemory any //lint:any a function of the types of db
