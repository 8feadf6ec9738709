// SPDX-License-Identifier: Apache-2.0

package dbhook

import (
	"context"
	"io"
	"time"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/readmostly"
)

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

// Format interprets the stored rows of a table that a package above db owns.
type Format struct {
	// Token returns the fencing token in a row of a backup, or 0.
	Token func(key, value []byte) uint64
	// Show renders a row for an external engine. It may be nil.
	Show func(key, value []byte) external.Shown
}

// Formats has them by the name of the table. Package place adds its own when it is initialized, because db.Restore runs
// before place.Start.
var Formats readmostly.Map[string, Format]

// Discovery is a cluster.Discovery and a cluster.Announcer.
type Discovery interface {
	Discover(ctx context.Context, found func(addrs []string)) error
	Announce(ctx context.Context, addr string) error
}

// BackupIdentity names a database in its scheduled backups.
type BackupIdentity struct {
	// Database is "" until a node has chosen a name, also after a restore.
	Database string
	// Parent is the database that this one was restored or copied from, UnknownDatabase if that had no name, or "".
	Parent string
	// Claimed is the time of the last label that this database has set out to write. A later label with its name is
	// from a copy.
	Claimed time.Time
}

// UnknownDatabase stands for a database whose backups do not name it.
const UnknownDatabase = "unknown"
