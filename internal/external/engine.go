// SPDX-License-Identifier: Apache-2.0

package external

import (
	"context"
	"errors"
	"time"
)

// Engine is the storage of one service. Its methods are safe for concurrent use, and make one attempt each: package db
// does the retrying.
type Engine interface {
	Reader
	// Name describes the server for errors and status pages. It has no secrets.
	Name() string
	// Prepare creates or migrates the schema, and returns a number that identifies the stored data.
	Prepare(ctx context.Context) (id uint64, err error)
	// Snapshot begins a read of one moment between the call and its first read. It holds a connection until Close.
	Snapshot(ctx context.Context, p Purpose) (Snapshot, error)

	// NewSession returns the id of a new sequence of commits, and deletes sessions that are no longer needed.
	NewSession(ctx context.Context, obsolete ...uint64) (uint64, error)
	// Commit applies a transaction if its checks hold, in one serial order with all others. After an error that is not
	// ErrNotApplied or ErrRefused, it may have been applied, or may yet be.
	Commit(ctx context.Context, c *Commit) (Outcome, error)
	// Settle makes sure that a commit is not applied from now on. It returns its version, or 0 if it was not applied.
	// It fails with ErrNoSession if the server has forgotten the session.
	Settle(ctx context.Context, session, seq uint64) (version uint64, err error)

	// NewLease returns the id of a new lease. Ids rise.
	NewLease(ctx context.Context, l Lease) (uint64, error)
	// RaiseVersions makes later versions and ids of leases exceed floor and all that are stored. Prepare includes it.
	RaiseVersions(ctx context.Context, floor uint64) error
	// Renew extends a lease if it exists and the server still has what the node has seen. It returns all leases and a
	// digest of the rows of some tables.
	Renew(ctx context.Context, l Lease, seen Seen, tables []uint32) (Beat, error)
	// Revoke deletes the lease with the given id, or if that is 0 the leases that have expired. A node that gives up
	// its own must leave the others: after a loss of commits, their holders may still rely on them.
	Revoke(ctx context.Context, own uint64) error
	// Sweep forgets some of the sessions that are older than SessionLife, and reports whether there may be more.
	Sweep(ctx context.Context) (more bool, err error)
	// Leases returns all leases.
	Leases(ctx context.Context) ([]Lease, error)

	// Health returns at once.
	Health() Health
	// Observe makes the engine refuse the servers that a peer's timeline has superseded.
	Observe(Timeline)

	Close()
}

// Timeline identifies a primary server. Each promotion of a standby raises Number. The zero value is unknown.
type Timeline struct {
	System int64 // the same for a server and its physical copies
	Number int64
}

// Health is what an engine has found out about its servers.
type Health struct {
	// Timeline is the latest that is known of the server in use.
	Timeline Timeline
	// NoStandby says that commits are waiting for a synchronous standby.
	NoStandby bool
	// Credentials is why reloaded credentials are not in use, or nil.
	Credentials error
}

// Purpose is what a snapshot is for.
type Purpose uint8

// The purposes.
const (
	ForView   Purpose = iota
	ForBackup         // is long, and cannot be repeated halfway
	ForLease          // must not wait for the others; one at a time
)

// Reader reads committed rows.
type Reader interface {
	// Get returns a row. Its Version is 0 if it does not exist.
	Get(ctx context.Context, k Key) (Row, error)
	// Scan returns the first rows of a range, or the last ones in falling order. It returns at most limit rows, stops
	// after about maxBytes, and reports whether there may be more.
	Scan(ctx context.Context, r Range, backward bool, limit, maxBytes int) (rows []Row, more bool, err error)
}

// BatchReader is a Reader that can begin many scans in one round trip.
type BatchReader interface {
	// ScanEach returns up to limit rows from the beginning of each range. A page ends before a large value, and may
	// thus be empty although it has more. The ranges are of one table, and have a To.
	ScanEach(ctx context.Context, ranges []Range, limit int) ([]Page, error)
}

// Page is the first rows of a range.
type Page struct {
	Rows []Row
	More bool // there may be others
}

// Snapshot reads as of one moment. It belongs to one goroutine, and is of no use after an error.
type Snapshot interface {
	Reader
	VersionReader
	Close()
}

var (
	// ErrNotApplied marks the failure of a request that has changed nothing, and may be repeated.
	ErrNotApplied = errors.New("not applied")
	// ErrRefused marks an error of the server that a repetition does not cure. Nothing was changed.
	ErrRefused = errors.New("refused")
	// ErrLogin marks a connection that the server has refused for its user or password.
	ErrLogin = errors.New("the login was refused")
	// ErrSuperseded marks the refusal of a former primary.
	ErrSuperseded = errors.New("a standby has been promoted in its place")
	// ErrNoStandby marks a failure while Health.NoStandby is set.
	ErrNoStandby = errors.New("commits are waiting for a synchronous standby")
	// ErrNoSession is returned by Settle.
	ErrNoSession = errors.New("the server has no record of the session")
)

// MaxKey is the length limit of Key.Bytes. It fits into a B-tree entry of PostgreSQL.
const MaxKey = 2600

// SessionLife is how long an engine remembers a session after its last use, at least.
const SessionLife = 24 * time.Hour

// Key identifies a row by Table and Bytes. Slot follows from them, and is the unit of locking.
type Key struct {
	Table uint32
	Slot  uint16
	Bytes []byte
}

// Row is a stored row. Every commit gives the rows that it writes a new version, which is higher than the versions that
// it has checked.
type Row struct {
	Key
	Version uint64
	Value   []byte
}

// Range is the rows of a table from From up to, and without, To. A nil To means the end of the table.
type Range struct {
	Table    uint32
	From, To []byte
	// Slot has all rows of the range, unless it is Spread.
	Slot   uint16
	Spread bool
}

// Commit is an optimistic transaction. No key occurs twice in Puts and Deletes. Clears are applied first.
type Commit struct {
	// Seq rises within a Session, which has one commit under way at a time. Applied is the last Seq that was applied.
	Session, Seq, Applied uint64
	// Witness is the node's last acknowledged commit if Session did not make it. The server must still have it.
	Witness Witness
	// Peers are commits of other nodes that this one builds on. The server must have them too.
	Peers []Witness

	Reads  []Row // must have these versions; Value is not used
	Counts []Count

	Clears  []Range // whole tables
	Deletes []Key
	Puts    []Put

	// Statements run in order before the writes, in the same transaction, and commit only if the checks hold.
	Statements []Statement
}

// Statement is one SQL statement of the user. It must not end the transaction.
type Statement struct {
	SQL    string
	Params []Param // for $1, $2 and so on
	// Rejected is the server's error if that could not describe the statement. Its commit then fails without a request.
	Rejected error
}

// Param is an encoded argument.
type Param struct {
	Type   uint32 // 0: the server infers it
	Binary bool
	Value  []byte // nil is NULL
}

// StatementError reports that one of Commit.Statements failed. Nothing was applied. It matches ErrRefused.
type StatementError struct {
	Index int // in Commit.Statements, or -1 for a deferred constraint, which any of them may have violated
	Err   error
	// Waited says that it has held its connection until a timeout, as it probably will again. With TableLocked, so will
	// the same statement with other arguments.
	Waited, TableLocked bool
}

func (e *StatementError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the server or the driver.
func (e *StatementError) Unwrap() error { return e.Err }

// Is reports whether target is ErrRefused.
func (e *StatementError) Is(target error) bool { return target == ErrRefused }

// Witness identifies a commit. The zero value is none.
type Witness struct{ Session, Seq uint64 }

// Count checks that a range has a number of rows.
type Count struct {
	Range
	Rows int
}

// Put writes a row.
type Put struct {
	Key
	Value []byte
	Shown Shown
}

// Shown is a row as people query it. It is never read back, and must not fail a commit. The zero value shows nothing.
type Shown struct {
	Kind, Key string
	Element   []byte // JSON: the key of an element of a place.Map; nil for a state
	JSON      []byte // may be nil
	// TypedElement and TypedJSON have a json.RawMessage as JSON, and other bytes in hexadecimal. They are nil if they
	// equal Element and JSON.
	TypedElement, TypedJSON []byte

	// With a Cursor the row is an entry of a log. If it has no Log, it hides the earlier entries of its key.
	Log, Cursor string
	UnixMicro   int64
}

// Outcome is the result of a commit.
type Outcome struct {
	Verdict Verdict
	Version uint64 // if Committed
}

// Verdict says how a commit has ended.
type Verdict uint8

// The verdicts. Only with the first was anything written.
const (
	Committed Verdict = iota + 1
	Conflict
	// Forgotten means that the server does not have the session as the commit expects it. The server has lost
	// acknowledged commits, as after a failover with asynchronous replication.
	Forgotten
)

// Lease says that a node is alive.
type Lease struct {
	ID            uint64
	Node, Address string        // Address is that of its gossip, or ""
	Left          time.Duration // until it expires, by the server's clock; negative afterwards
}

// Seen is what the server has acknowledged to a node. The zero value is nothing.
type Seen struct {
	Renewal time.Time // Beat.Now of the last renewal, which was for the same duration
	Commit  Witness
}

// Beat is the result of a renewal.
type Beat struct {
	Renewed bool
	Rewound bool   // the server has the lease, but has lost something that the node has seen
	Version uint64 // higher than all earlier versions, if Renewed
	Leases  []Lease
	Digest  string    // changes with every change to the tables
	Now     time.Time // the server's wall clock during the call, if Renewed
}
