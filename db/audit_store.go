// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// The trail is in system tables, so a database with records still counts as empty for a restore.
var (
	auditTable     = systemTable[auditKey, []byte]("audit", 70) // an AuditRecord as JSON
	auditSizeTable = systemTable[string, int]("audit size", 71) // the bytes of all values of auditTable
)

const (
	auditSizeKey   = "bytes"
	auditRetention = 400 * 24 * time.Hour
	auditMaxBytes  = 64 << 20
	auditBatch     = 32                    // records per transaction
	auditMaxPruned = 2000                  // likewise
	auditPause     = 50 * time.Millisecond // between writes, so that a bulk action shares records
	auditTimeout   = 5 * time.Second
)

type auditKey struct {
	Micros int64
	ID     uint64
}

type auditRow = Row[auditKey, []byte]

// storeAudit writes the node's trail to the database until ctx is done.
func (m *member) storeAudit(ctx context.Context) {
	trail := friend.Of[banyan.Node]().Trail(ctx)
	trail.SetStoring(true)
	defer trail.SetStoring(false)
	id := newID() >> 1 // counts up, which orders the records of one instant
	for {
		select {
		case <-ctx.Done():
			return
		case <-trail.Ready():
		}
		entries, done := trail.Take()
		rows := make([]auditRow, len(entries))
		for i, e := range entries {
			id++
			r := AuditRecord{Time: e.Time.UTC(), Node: m.node.Name(), User: e.User, Proof: e.Proof, Claimed: e.Claimed,
				Peer: e.Peer, Address: e.Address, Action: e.Action, Objects: e.Objects, Detail: e.Detail, Count: e.Count,
				Result: e.Result, Error: e.Error}
			rows[i] = auditRow{Key: auditKey{e.Time.UnixMicro(), id}, Value: must(json.Marshal(r))}
		}
		for batch := range slices.Chunk(rows, auditBatch) {
			m.storeAuditBatch(ctx, trail, batch)
		}
		done()
		if m.db.rest(ctx, auditPause) != nil {
			return
		}
	}
}

// storeAuditBatch retries until the rows are stored or the database closes.
func (m *member) storeAuditBatch(ctx context.Context, trail *audit.Trail, rows []auditRow) {
	for attempt := 0; ; attempt++ {
		bound, cancel := context.WithTimeout(ctx, auditTimeout)
		err := m.db.update(bound, func(tx *Tx) error { return appendAudit(tx, rows, auditMaxBytes) })
		cancel()
		trail.SetStoring(err == nil)
		if err == nil {
			return
		}
		if attempt == 0 {
			logqueue.Of(m.node).Warn("audit records are not stored yet", "records", len(rows), "error", err)
		}
		if m.db.rest(ctx, backoff.Nth(attempt, auditPause, 16*auditPause)) != nil {
			return
		}
	}
}

// appendAudit adds rows, and deletes the oldest ones beyond the retention or maxBytes. It is idempotent.
func appendAudit(tx *Tx, rows []auditRow, maxBytes int) error {
	if _, stored, err := auditTable.Lookup(tx, rows[0].Key); stored || err != nil {
		return err
	}
	size, err := auditSizeTable.Get(tx, auditSizeKey)
	if err != nil {
		return err
	}
	for _, r := range rows {
		size += len(r.Value)
	}
	var oldest Range[auditKey]
	expiry := auditKey{Micros: rows[0].Key.Micros - auditRetention.Microseconds()}
	if size <= maxBytes {
		oldest.To = &expiry
	}
	var pruned []auditKey
	for r, err := range auditTable.All(tx, oldest) {
		if err != nil {
			return err
		}
		if size <= maxBytes && r.Key.Micros >= expiry.Micros || len(pruned) == auditMaxPruned {
			break
		}
		pruned, size = append(pruned, r.Key), size-len(r.Value)
	}
	for _, key := range pruned {
		if err := auditTable.Delete(tx, key); err != nil {
			return err
		}
	}
	for _, r := range rows {
		if err := auditTable.Put(tx, r.Key, r.Value); err != nil {
			return err
		}
	}
	return auditSizeTable.Put(tx, auditSizeKey, size)
}

// flushAudit gives the queued records of this node a moment to be stored.
func (m *member) flushAudit() {
	ctx, cancel := context.WithTimeout(m.ctx, 2*time.Second)
	defer cancel()
	friend.Of[banyan.Node]().Trail(ctx).Flush(ctx)
}
