// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"encoding/binary"

	"github.com/banyan-go/banyan/db"
)

// The numbers of a key's entries are not consecutive, so the entries that remain do not show whether one is missing. A
// mark therefore takes the place of the last entry or edit of a key that has expired, and of each entry that a turn has
// deleted. A reader has missed nothing if its cursor still has a row, and no mark of an expiry follows it.
//
// A mark is an id row (log_id.go) without an entry, and stays listed in the feed. A build that knows no marks takes it
// for an entry that is gone, and its retention deletes it before any later entry. So such a build can cause a gap to be
// reported, but does not hide one.

// The data of marks. No id equals one of them.
const (
	expiredMark = ""
	deletedMark = "-"
	// unlistedMark is deletedMark without a row in the feed. A build that knows no marks leaves that row behind when it
	// deletes the key, and only retention would remove it.
	unlistedMark = "+"
)

// DeletionMark returns the mark of an entry that a turn deletes. expires says whether its log has a retention.
func DeletionMark(of LogEntry, expires bool) LogEntry {
	if expires {
		return of.mark(deletedMark)
	}
	return of.mark(unlistedMark)
}

func (e LogEntry) mark(data string) LogEntry {
	return LogEntry{Log: idMark + e.Base(), Key: e.Key, Seq: e.Seq, At: e.At, Data: []byte(data)}
}

func (e LogEntry) isMark() bool {
	return e.isListedMark() || e.isID() && string(e.Data) == unlistedMark
}

func (e LogEntry) isListedMark() bool {
	return e.isID() && (string(e.Data) == expiredMark || string(e.Data) == deletedMark)
}

func (e LogEntry) markListing() Row {
	return Row{Key: e.feedRow(), Value: binary.AppendVarint(nil, e.At)}
}

// findGap sets Gap and Expired of the page that answers q. cut is the last deletion of the key.
func (d *DB) findGap(tx *db.Tx, id shardID, q LogQuery, cut Seq, page *LogPage) error {
	end := afterAll
	if page.More {
		end = page.Entries[len(page.Entries)-1].Seq
	}
	first := LogEntry{Log: idMark + q.Log, Key: q.Key, Seq: max(q.From, cut)}
	last := LogEntry{Log: first.Log, Key: q.Key, Seq: end}
	for row, err := range tablesOf(d).shards.All(tx, db.Within(id.key(first.row().Next()), id.key(last.row()))) {
		if err != nil {
			return err
		}
		if e := decodeLogEntry(q.Key, row.Key.Sub, row.Value); string(e.Data) == expiredMark {
			page.Expired = e.Seq
		}
	}
	page.Gap = page.Expired != "" || q.From != "" && q.From <= cut
	if page.Gap || q.From == "" {
		return nil
	}
	for _, log := range []string{q.Log, EditsOf(q.Log), idMark + q.Log} {
		exists, err := d.hasLogRow(tx, id, LogEntry{Log: log, Key: q.Key, Seq: q.From})
		if err != nil || exists {
			return err
		}
	}
	page.Gap = true
	return nil
}

func (d *DB) hasLogRow(tx *db.Tx, id shardID, e LogEntry) (bool, error) {
	_, exists, err := tablesOf(d).shards.Lookup(tx, id.key(e.row()))
	return exists, err
}

// Expire is Drop for a part of a feed that has expired. It leaves a mark for each key.
func (s *Shard) Expire(ctx context.Context, feed []LogEntry) error {
	byKey := map[string][]LogEntry{}
	var keys []string
	for _, e := range feed {
		if byKey[e.Key] == nil {
			keys = append(keys, e.Key)
		}
		byKey[e.Key] = append(byKey[e.Key], e)
	}
	var writes []Row
	d := s.space.d
	err := d.view(ctx, func(tx *db.Tx) error {
		hooks.Narrow(tx)
		writes = nil
		for _, key := range keys {
			rows, err := d.expiryOf(tx, s.id(), byKey[key])
			if err != nil {
				return err
			}
			writes = append(writes, rows...)
		}
		return nil
	})
	if err != nil || len(writes) == 0 {
		return err
	}
	return await(ctx, func(done func(error)) { s.rows.Commit(writes, done) })
}

// expiryOf returns the writes of Expire for the part of a feed that belongs to one key.
func (d *DB) expiryOf(tx *db.Tx, id shardID, feed []LogEntry) ([]Row, error) {
	var dropped []LogEntry
	var last LogEntry
	for _, e := range feed {
		exists, err := d.hasLogRow(tx, id, e)
		marked := false
		if err == nil && !exists {
			marked, err = d.hasLogRow(tx, id, e.idEntry())
		}
		if err != nil {
			return nil, err
		}
		if exists {
			last = e
		}
		if !marked {
			dropped = append(dropped, e)
		}
	}
	if last.Seq == "" {
		return deletionOf(dropped), nil
	}
	// Each mark of a deletion is followed by an edit, so this limit keeps up with them.
	outdated, err := d.marksBefore(tx, id, last, len(feed)+1)
	writes := deletionOf(append(dropped, outdated...))
	return last.mark(expiredMark).appendWrites(writes), err
}

// marksBefore returns the first marks that precede an entry or edit in the log of its key.
func (d *DB) marksBefore(tx *db.Tx, id shardID, e LogEntry, limit int) (marks []LogEntry, _ error) {
	end := e.mark(expiredMark)
	first := LogEntry{Log: end.Log, Key: e.Key}
	for row, err := range tablesOf(d).shards.All(tx, db.Within(id.key(first.row()), id.key(end.row()))) {
		if err != nil || len(marks) == limit {
			return marks, err
		}
		if found := decodeLogEntry(e.Key, row.Key.Sub, row.Value); found.isMark() {
			marks = append(marks, found)
		}
	}
	return marks, nil
}
