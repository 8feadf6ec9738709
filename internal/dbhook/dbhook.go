// SPDX-License-Identifier: Apache-2.0

package dbhook

import (
	"context"
	"io"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/usersql"
)

// API is implemented by package db. DB is *db.DB and Tx is *db.Tx.
type API[DB, Tx any] struct {
	// Upgraded reports whether the database's version allows rows by shard, as far as the local replica knows.
	Upgraded func(DB) bool
	// ConfirmUpgraded is Upgraded as of a moment during the call. In a database that is being created it first waits
	// briefly for the founders to agree on a version.
	ConfirmUpgraded func(context.Context, DB) (bool, error)
	// SeedTokens makes the fencing tokens of a new database higher than those of any database created before it.
	SeedTokens func(context.Context, DB) error
	// RaiseTokens is SeedTokens for a database that may have been seeded before.
	RaiseTokens func(context.Context, DB) error
	// Narrow declares that each range of a transaction lies in the slot of its first key.
	Narrow func(Tx)
	// Lazy lets the replicas that a quorum does not need get a transaction up to a tick later.
	Lazy func(Tx)
	// SQL returns the engine if its server can have tables of the user, and otherwise nil. The next two need one.
	SQL func(DB) usersql.Engine
	// Exec makes statements part of a transaction, which may then fail with an external.StatementError.
	Exec func(Tx, []external.Statement)
	// EncodePuts returns the rows that fn writes, at least one, without committing them.
	EncodePuts func(ctx context.Context, d DB, fn func(Tx) error) ([]external.Put, error)
	// Leads reports whether this node leads a group.
	Leads func(d DB, group uint64) bool
	// Submit makes one attempt at each of n transactions, which share frames and syncs, and does not wait for them. fn
	// must not read, and must write to one group on disk that this node leads. done is called once for each, on any
	// goroutine, and must not block. A version of 0 means that the transaction has failed, or that its outcome is
	// unknown. If it commits after all, it does so before any transaction that begins later in its group.
	Submit func(ctx context.Context, d DB, n int, fn func(i int, tx Tx) error, done func(i int, version uint64))
	// CanSplit reports whether the database's version allows groups and shards to split, as far as this node knows.
	CanSplit func(DB) bool
	// Group returns the Raft group of a slot as far as this node knows, and GroupIn as a transaction assumes it.
	Group   func(d DB, slot int) uint64
	GroupIn func(tx Tx, slot int) uint64
	// Reached returns the version of a transaction that the local replica of a group has applied, or 0.
	Reached func(d DB, group uint64) uint64
	// Glance is DB.View for periodic checks. It reads the local replicas as they are, which wakes no group. Its ranges
	// skip the groups that have no replica here, except those of the given slots.
	Glance func(ctx context.Context, d DB, slots []int, fn func(Tx) error) error
	// Snapshot runs fn once on a read-only view of all groups at one moment, as a backup has. fn must call progress
	// every few seconds.
	Snapshot func(ctx context.Context, d DB, fn func(tx Tx, progress func() error) error) error
	// NewBackupChain returns a chain without any backup.
	NewBackupChain func(DB) BackupChain
	// Holders returns the nodes that should have a replica of each group, the one that should lead it first. It is
	// empty while that is not known.
	Holders func(DB) map[uint64][]string
	// SetStopping begins the first phase of a graceful stop, as DB.HandOverVotes does, or takes that back.
	SetStopping func(d DB, on bool)
	// CaughtUp returns why other nodes cannot count on this one yet, or nil.
	CaughtUp func(DB) error
	// Removed is closed when the node begins to leave the database.
	Removed func(DB) <-chan struct{}
	// ResolvePrepared waits until the rows of all committed transactions over several groups have been written.
	ResolvePrepared func(context.Context, DB) error
	// FreeSpace returns the free bytes on the disk of the database, or the highest number if it has none.
	FreeSpace func(DB) uint64
	// DiskSize returns the size of that disk in bytes, or 0.
	DiskSize func(DB) uint64
	// Unavailable returns why a node on an external engine has no lease. Otherwise it returns nil.
	Unavailable func(DB) error
	// Discovery finds the nodes on an external engine, and Identity tells its data from that of all others.
	Discovery func(DB) Discovery
	Identity  func(DB) uint64
	// Oldest returns the node with the oldest lease on an external engine, or "" while that is not known.
	Oldest func(DB) string
	// DecodeKey decodes the stored key of a row into a pointer to the table's key type.
	DecodeKey func(stored []byte, into any) bool //lint:any see above
	// Partition returns a partition key that maps to a slot from 0 to Slots-1. Adjacent slots share a group.
	Partition func(slot int) []byte
	// Counts returns the work of the node's replicas on disk so far.
	Counts func(DB) Counts
}

// BackupChain takes consecutive backups, one at a time.
type BackupChain interface {
	// Next takes a snapshot and calls save, which may call write once, on any goroutine, and must wait for it. Unless
	// the backup is full, it is an increment to the last one for which save returned nil.
	Next(ctx context.Context, full bool, save func(write func(io.Writer) error) error) error
}

// Counts has the Raft entries that a node has proposed, the syncs of its log, and the frames that it has sent.
type Counts struct{ Entries, Syncs, Frames uint64 }

// Slots is the number of slots of a partitioned table.
const Slots = 4096

// Hooks is the [API], set when package db is initialized.
var Hooks any //lint:any an API of the types of db

// StoredToken returns the fencing token in a row of a backup, or 0. Package place sets it for its own tables, because
// db.Restore runs before place.Start.
var StoredToken = func(table string, key, value []byte) uint64 { return 0 }

// StartFunc is db.Start on a fixed directory, which replaces Options.Dir. Node is *banyan.Node, Options is db.Options
// and DB is *db.DB. The caller must close one database before it starts the next.
type StartFunc[Node, Options, DB any] func(context.Context, Node, Options) (DB, error)

// InMemory is a function without arguments that returns a [StartFunc] on a new directory in memory. The directory keeps
// its files after the database is closed. InMemory is set when package db is initialized.
var InMemory any //lint:any a function of the types of db

// StartExternal is a [StartFunc] that takes external.Options. It is set when package db is initialized.
var StartExternal any //lint:any a function of the types of db

// Discovery is a cluster.Discovery and a cluster.Announcer.
type Discovery interface {
	Discover(ctx context.Context, found func(addrs []string)) error
	Announce(ctx context.Context, addr string) error
}
