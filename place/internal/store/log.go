// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// The entries of logs are numbered like items, so appending reads nothing, and the record has no part in it. The rows:
//
//	log        Name=key, Sub=log and Seq   an entry
//	feed/LOG   Name=Seq, Sub=key           lists the entry in the order of the shard, for consumers and retention
//	consumer   Name=log, Sub=consumer      the last Seq that it has had
//	cut        Name=key, Sub=Seq           the key was deleted: its earlier entries are hidden, and wait to be swept

// LogEntry is an entry of a log. It travels as a map, so it may gain fields.
type LogEntry struct {
	Log, Key string // without a Log it is the cut of its key
	Seq      Seq
	At       int64
	Data     []byte
}

// Size bounds how much of a commit the entry takes.
func (e LogEntry) Size() int { return 2*(2*rowOverhead+2*len(e.Key)+len(e.Log)) + len(e.Data) }

func (e LogEntry) row() Key {
	return Key{Family: familyLog, Name: e.Key, Sub: e.Log + laneMark + string(e.Seq)}
}

func (e LogEntry) feedRow() Key {
	return Key{Family: familyFeed + e.Log, Name: string(e.Seq), Sub: e.Key}
}

func (e LogEntry) cutRow() Key { return Key{Family: familyCut, Name: e.Key, Sub: string(e.Seq)} }

func (e LogEntry) appendWrites(writes []Row) []Row {
	if e.Log == "" {
		return append(writes, Row{Key: e.cutRow()})
	}
	value := binary.AppendVarint(make([]byte, 0, binary.MaxVarintLen64+len(e.Data)), e.At)
	return append(writes, Row{Key: e.feedRow(), Value: value}, Row{Key: e.row(), Value: append(value, e.Data...)})
}

func decodeLogValue(value []byte) (at int64, data []byte) {
	at, n := binary.Varint(value)
	return at, value[max(n, 0):]
}

func decodeLogEntry(key, sub string, value []byte) LogEntry {
	log, seq, _ := strings.Cut(sub, laneMark)
	at, data := decodeLogValue(value)
	return LogEntry{log, key, Seq(seq), at, data}
}

// LogQuery asks for a page of a log. It travels as a map, so it may gain fields.
type LogQuery struct {
	Log, Key string
	From     Seq // the page begins next to it; "": at the beginning or the end
	Backward bool
	Limit    int
}

// LogPage is the answer to a LogQuery.
type LogPage struct {
	Entries []LogEntry
	More    bool
}

// Log returns a page of a log. It ends early after about 1 MiB.
func (s *Space) Log(ctx context.Context, q LogQuery) (page LogPage, err error) {
	d := s.d
	err = s.viewShardOf(ctx, q.Key, func(tx *db.Tx, id shardID) error {
		page = LogPage{}
		// Release f29c4384 deletes a key without a cut.
		if _, exists, err := d.shards.Lookup(tx, id.key(stateKey(q.Key))); err != nil || !exists {
			return err
		}
		after, before := q.From, Seq("\x7f")
		if q.Backward {
			if after = ""; q.From != "" {
				before = q.From
			}
		}
		cuts := LogEntry{Key: q.Key}.cutRow()
		for row, err := range d.shards.Backward(tx, db.Within(id.key(cuts), id.key(cuts.NextName()))) {
			if err != nil {
				return err
			}
			after = max(after, Seq(row.Key.Sub))
			break
		}
		if after >= before {
			return nil
		}
		scan, size := d.shards.All, 0
		if q.Backward {
			scan = d.shards.Backward
		}
		first, end := LogEntry{Log: q.Log, Key: q.Key, Seq: after}.row().Next(), LogEntry{Log: q.Log, Key: q.Key, Seq: before}.row()
		for row, err := range scan(tx, db.Within(id.key(first), id.key(end))) {
			if page.More = len(page.Entries) == q.Limit || size > scanBytes; err != nil || page.More {
				return err
			}
			page.Entries, size = append(page.Entries, decodeLogEntry(q.Key, row.Key.Sub, row.Value)), size+len(row.Value)
		}
		return nil
	})
	return page, err
}

// Feed returns the entries of all keys that follow after, without their data. Only an empty result marks the end.
func (s *Shard) Feed(ctx context.Context, log string, after Seq, limit int) (list []LogEntry, err error) {
	rows, err := s.scan(ctx, Key{Family: familyFeed + log, Name: string(after)}.NextName(), limit)
	for _, row := range rows {
		at, _ := decodeLogValue(row.Value)
		list = append(list, LogEntry{Log: log, Key: row.Key.Sub, Seq: Seq(row.Key.Name), At: at})
	}
	return list, err
}

// WithData returns the first entries of a feed with their data, until these exceed a size. Data is nil if an entry is
// gone.
func (s *Shard) WithData(ctx context.Context, feed []LogEntry, limit int) (list []LogEntry, err error) {
	if len(feed) == 0 {
		return nil, nil
	}
	d := s.space.d
	err = d.db.View(ctx, func(tx *db.Tx) error {
		list = nil
		for size := 0; len(list) < len(feed) && size < limit; {
			e := feed[len(list)]
			value, ok, err := d.shards.Lookup(tx, s.id().key(e.row()))
			if err != nil {
				return err
			}
			if ok {
				_, e.Data = decodeLogValue(value)
			}
			list, size = append(list, e), size+len(value)
		}
		return nil
	})
	return list, err
}

// Consumer names a consumer of a log.
type Consumer struct{ Log, Name string }

func (c Consumer) row() Key { return Key{Family: familyConsumer, Name: c.Log, Sub: c.Name} }

// Consumers returns how far each consumer is in the shard.
func (s *Shard) Consumers(ctx context.Context) (map[Consumer]Seq, error) {
	all := map[Consumer]Seq{}
	for from := (Consumer{}).row(); ; {
		rows, err := s.scan(ctx, from, pageSize)
		for _, row := range rows {
			all[Consumer{row.Key.Name, row.Key.Sub}], from = Seq(row.Value), row.Key.Next()
		}
		if len(rows) == 0 {
			return all, err
		}
	}
}

// Consumed stores how far a consumer is, and then calls done, which must not block. Consumers has been called.
func (s *Shard) Consumed(c Consumer, last Seq, done func(error)) {
	s.rows.CommitLater([]Row{{Key: c.row(), Value: []byte(last)}}, done)
}

// HasLogs reports whether the shard has an entry of any log.
func (s *Shard) HasLogs(ctx context.Context) (bool, error) {
	rows, err := s.scan(ctx, Key{Family: familyLog}, 1)
	return len(rows) > 0, err
}

// Cuts returns a page of the cuts that follow after.
func (s *Shard) Cuts(ctx context.Context, after LogEntry) (list []LogEntry, err error) {
	rows, err := s.scan(ctx, after.cutRow().Next(), pageSize)
	for _, row := range rows {
		list = append(list, LogEntry{Key: row.Key.Name, Seq: Seq(row.Key.Sub)})
	}
	return list, err
}

// LastCut returns the number of the latest cut of a key, or "".
func (s *Shard) LastCut(ctx context.Context, key string) (last Seq, _ error) {
	for {
		rows, err := s.scan(ctx, LogEntry{Key: key, Seq: last}.cutRow().Next(), 1)
		if err != nil || len(rows) == 0 || rows[0].Key.Name != key {
			return last, err
		}
		last = Seq(rows[0].Key.Sub)
	}
}

// HasUncutEntries reports whether a key has log entries that no cut hides.
func (s *Shard) HasUncutEntries(ctx context.Context, key string) (bool, error) {
	for from := (Key{Family: familyLog, Name: key}); ; {
		rows, err := s.scan(ctx, from, 1)
		if err != nil || len(rows) == 0 || rows[0].Key.Name != key {
			return false, err
		}
		e := decodeLogEntry(key, rows[0].Key.Sub, rows[0].Value)
		cut, err := s.LastCut(ctx, key)
		if err != nil || e.Seq > cut {
			return err == nil, err
		}
		e.Seq = cut
		from = e.row().Next()
	}
}

// PutEntries stores entries that have their numbers.
func (s *Shard) PutEntries(ctx context.Context, entries []LogEntry) error {
	var writes []Row
	for _, e := range entries {
		writes = e.appendWrites(writes)
	}
	return await(ctx, func(done func(error)) { s.rows.Commit(writes, done) })
}

// SweepCut deletes the entries that a cut hides, as far as free allows, and then the cut if none is left. It asks in
// the order of each log.
func (s *Shard) SweepCut(ctx context.Context, cut LogEntry, free func(LogEntry) bool) (done bool, err error) {
	done = true
	for from := (Key{Family: familyLog, Name: cut.Key}); ; {
		rows, err := s.scan(ctx, from, sweepPage)
		if rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Key.Name != cut.Key }); err != nil {
			return false, err
		}
		if len(rows) == 0 && done {
			return true, s.Drop(ctx, []LogEntry{cut}, nil)
		} else if len(rows) == 0 {
			return false, nil
		}
		var list []LogEntry
		for _, row := range rows {
			e := decodeLogEntry(cut.Key, row.Key.Sub, row.Value)
			if from = row.Key.Next(); e.Seq > cut.Seq || !free(e) {
				done = done && e.Seq > cut.Seq
				from = LogEntry{Log: e.Log, Key: e.Key, Seq: "\x7f"}.row()
				break
			}
			list = append(list, e)
		}
		if err := s.Drop(ctx, list, nil); err != nil {
			return false, err
		}
	}
}

// Drop deletes entries, cuts and the positions of consumers.
func (s *Shard) Drop(ctx context.Context, entries []LogEntry, consumers []Consumer) error {
	var writes []Row
	for _, e := range entries {
		writes = e.appendWrites(writes)
	}
	for _, c := range consumers {
		writes = append(writes, Row{Key: c.row()})
	}
	return s.deleteRows(ctx, writes)
}

func (s *Shard) deleteRows(ctx context.Context, rows []Row) error {
	if len(rows) == 0 {
		return nil
	}
	for i := range rows {
		rows[i] = Row{Key: rows[i].Key, Delete: true}
	}
	return await(ctx, func(done func(error)) { s.rows.Commit(rows, done) })
}
