// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// Inspector administers the database through one of its nodes, without knowing the types of its tables. Its methods
// need a context that carries a node, as [banyan.Call] does. That node need not have called [Start].
type Inspector struct{ ops ops.DB }

// At returns the Inspector that sends its requests to node.
func At(node banyan.Atom) Inspector { return Inspector{ops.DBAt(node)} }

// The results of an [Inspector].
type (
	// Status is the database as one of its nodes sees it.
	Status = ops.DatabaseStatus
	// NodeStatus is a node of the database.
	NodeStatus = ops.NodeStatus
	// GroupStatus is a replica of a Raft group.
	GroupStatus = ops.GroupStatus
	// RowText is a row whose Key and Value are JSON.
	RowText = ops.RowText
	// An AuditRecord describes an operator action. Its JSON form is stable.
	AuditRecord = ops.AuditRecord
	// Trouble names a Node on which the database has stopped, and Why.
	Trouble = ops.Trouble
	// Resilience describes the failures that the database can tolerate.
	Resilience = ops.Resilience
	// CatchUp is the progress of a replica that is far behind its leader.
	CatchUp = ops.CatchUp
)

// Stale returns an Inspector whose Get, Rows and Audit read the node's own replicas. They need no quorum, and may
// return old data.
func (i Inspector) Stale() Inspector {
	i.ops.Stale = true
	return i
}

// Status returns the status of the nodes, and of the replicas on the inspected node. It needs no quorum.
func (i Inspector) Status(ctx context.Context) (Status, error) { return i.ops.Status(ctx) }

// Tables returns the tables, sorted by name.
func (i Inspector) Tables(ctx context.Context) ([]TableInfo, error) { return i.ops.TableInfos(ctx) }

// Get returns the row with a key, which is given as JSON. A string needs no quotes. The error may be [ErrNoTable] or
// [ErrKeyText].
func (i Inspector) Get(ctx context.Context, table, key string) (row RowText, ok bool, err error) {
	return i.ops.Get(ctx, table, key)
}

// Rows calls f for the rows of a table in key order, until it returns false. It starts at the key from, and stops
// before the key before. Both are JSON, or "" for no bound. It reads 500 rows at a time, so the rows are no snapshot.
// The errors are those of [Inspector.Get].
func (i Inspector) Rows(ctx context.Context, table, from, before string, f func(RowText) bool) error {
	return i.ops.Scan(ctx, table, from, before, f)
}

// Audit returns an iterator over the audit trail of the whole cluster, newest first, starting at until. The zero
// time means no bound. The iterator fetches one page at a time, and stops after an error.
func (i Inspector) Audit(ctx context.Context, until time.Time) iter.Seq2[AuditRecord, error] {
	return i.ops.Audit(ctx, until)
}

// Resilience reports how many failures the database can currently tolerate. The inspected node gathers this from
// the leaders of all groups. On PostgreSQL it is not supported, and returns an error.
func (i Inspector) Resilience(ctx context.Context) (Resilience, error) {
	return i.ops.Resilience(ctx)
}

// Troubles returns the nodes on which the database has stopped because their disk has failed, is unresponsive or
// is full. Such a node resumes automatically when its disk works again, unless its files are damaged; see
// [ErrDamaged]. Nodes that do not answer within a second are omitted.
//
// On PostgreSQL, Troubles reports only the inspected node, if it has no valid lease.
func (i Inspector) Troubles(ctx context.Context) ([]Trouble, error) {
	return i.ops.Troubles(ctx, true)
}

// Backup takes a consistent snapshot of all tables on the inspected node, and streams it to w. See [DB.Backup]. A
// node serves up to four backups and restores at a time, and abandons one whose client is inactive for a minute.
func (i Inspector) Backup(ctx context.Context, w io.Writer) error {
	return i.ops.Backup(ctx, w)
}

// Restore streams a backup from r to the inspected node, which creates its tables. See [DB.Restore] for the
// requirements and errors, and [Inspector.Backup] for the limits of a transfer.
func (i Inspector) Restore(ctx context.Context, r io.Reader) error {
	return i.ops.Restore(ctx, r)
}

// Compact erases deleted data from the disks of all nodes, through the inspected node. It has the same guarantee
// and errors as [DB.Compact]. If ctx is canceled, the nodes continue until they finish or its deadline passes.
func (i Inspector) Compact(ctx context.Context) error {
	return i.ops.Compact(ctx)
}

// Upgrade switches the database to the newest format that the inspected node supports. See [DB.Upgrade].
func (i Inspector) Upgrade(ctx context.Context) error {
	return i.ops.Upgrade(ctx)
}

// Remove asks the inspected node to remove node from the database. See [DB.Remove]. If the call times out, the
// removal continues, for up to an hour.
func (i Inspector) Remove(ctx context.Context, node banyan.Atom) error {
	return i.ops.Remove(ctx, node)
}

// CanRemove returns the error with which [Inspector.Remove] would currently refuse to remove node, or nil. It
// changes nothing.
func (i Inspector) CanRemove(ctx context.Context, node banyan.Atom) error {
	return i.ops.CanRemove(ctx, node)
}

// Recover reports the groups that have lost their quorum, and if confirmed restarts them from the replicas of the
// inspected node. This can lose data; see [DB.Recover]. The node gives up after a minute.
func (i Inspector) Recover(ctx context.Context, confirm string) (Recovery, error) {
	return i.ops.Recover(ctx, confirm)
}

// BeginEmpty reports the groups that have no replica left, and if confirmed recreates them, empty, on the
// inspected node. See [DB.BeginEmpty]. The node gives up after a minute.
func (i Inspector) BeginEmpty(ctx context.Context, confirm string) (Recovery, error) {
	return i.ops.BeginEmpty(ctx, confirm)
}
