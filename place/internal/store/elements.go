// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/codec"
)

// The elements of a place.Map are the rows of a family of its own, named by the id of its table. A record lists the
// tables that it refers to. A commit that removes a table from that list writes a garbage row, and Sweep deletes the
// elements and then that row. Deleting a large entity is therefore one small commit, which a crash cannot leave half
// done.
//
// The reverse is true of a new table that is too large for one commit. It begins as garbage, which this holder does not
// sweep. The commit of the record that refers to it removes the garbage row.

// Element is a row of a table.
type Element = codec.Row

// MaxCommit is the limit for a state, its reminders and its changed elements together. The rest of a log entry is left
// for the fence, the due rows and framing.
const MaxCommit = 4<<20 - 4<<10

// Size bounds the stored size of a record.
func (r Record) Size() int {
	n := len(r.Data) + RemindersSize(r.Reminders) + r.Calls.Size() + len(r.Index)*IndexEntrySize
	for _, retry := range r.Retries {
		n += 128 + len(retry.Error)
	}
	return n
}

// RemindersSize bounds the stored size of reminders.
func RemindersSize(list []Reminder) (n int) {
	for _, r := range list {
		n += len(r.Name) + len(r.Message) + len(r.Data) + 64
	}
	return n
}

func tableFamily(id uint64) string { return fmt.Sprintf("%s%016x", familyTable, id) }

const (
	elementPage = 8192
	// A sweep doubles its page while all of it is due.
	firstSweepPage = 8
	sweepPage      = 512

	sweepRetry    = time.Second
	sweepAttempts = 60 // then the rows wait for the shard's next holder, or for more garbage
)

// scanner is Rows.Scan.
type scanner func(ctx context.Context, from Key, limit int) ([]Row, error)

// Elements returns the rows of the tables of r, which Load returned.
func (e *Entry) Elements(ctx context.Context, r Record) ([]Element, error) {
	return scanner(e.shard.scan).elements(ctx, e.key, r)
}

func (scan scanner) elements(ctx context.Context, key string, r Record) (list []Element, err error) {
	for _, id := range r.Tables {
		for from := (Key{Family: tableFamily(id), Name: key}); ; {
			rows, err := scan(ctx, from, elementPage)
			if err != nil {
				return nil, err
			}
			if len(rows) == 0 {
				break
			}
			for _, row := range rows {
				list = append(list, Element{Table: id, Key: row.Key.Sub, Value: row.Value})
			}
			from.Sub = rows[len(rows)-1].Key.Sub + "\x00"
		}
	}
	return list, nil
}

func (e *Entry) elementRow(c Element) Row {
	return Row{Key{Family: tableFamily(c.Table), Name: e.key, Sub: c.Key}, c.Value, c.Value == nil}
}

func (e *Entry) garbageKey(id uint64) Key {
	return Key{Family: familyGarbage, Name: e.key, Sub: tableFamily(id)}
}

// saveAhead is saveRows for changes that may exceed one commit: it first writes the rows of new tables.
func (e *Entry) saveAhead(r Record, changes Changes, done func(error)) {
	if len(r.Tables) == 0 {
		e.saveRows(r, changes, done)
	} else {
		e.saveTables(r, changes, done)
	}
}

func (e *Entry) saveTables(r Record, changes Changes, done func(error)) {
	size := r.Size() + e.Size(changes)
	var fresh []uint64
	var commits [][]Row
	for _, id := range r.Tables {
		if size > MaxCommit && !slices.Contains(e.tables, id) {
			fresh, commits = append(fresh, id), append(commits, []Row{{Key: e.garbageKey(id)}})
			e.shard.space.d.building.Store(e.shard.id().key(e.garbageKey(id)), true)
		}
	}
	size = batchBytes
	for _, c := range changes.Elements {
		if !slices.Contains(fresh, c.Table) {
			continue
		}
		size += e.ElementSize(c)
		if size > batchBytes {
			commits, size = append(commits, nil), e.ElementSize(c)
		}
		commits[len(commits)-1] = append(commits[len(commits)-1], e.elementRow(c))
	}
	var next func(error)
	next = func(err error) {
		switch {
		case err != nil:
			done(err)
		case len(commits) == 0:
			e.written = append(e.written, fresh...)
			e.saveRows(r, changes, done)
		default:
			writes := commits[0]
			commits = commits[1:]
			e.rows.Commit(writes, next)
		}
	}
	next(nil)
}

// elementWrites returns the rows that apply changes in order, and that mark the tables which r no longer has.
func (e *Entry) elementWrites(r Record, changes []Element) (writes []Row, garbage bool) {
	for _, c := range changes {
		if slices.Contains(r.Tables, c.Table) && !slices.Contains(e.written, c.Table) {
			writes = append(writes, e.elementRow(c))
		}
	}
	for _, id := range e.written {
		writes = append(writes, Row{Key: e.garbageKey(id), Delete: true})
	}
	for _, id := range e.tables {
		if !slices.Contains(r.Tables, id) {
			writes, garbage = append(writes, Row{Key: e.garbageKey(id)}), true
		}
	}
	return writes, garbage
}

// release lets Sweep have the new tables of a key, whose last save has ended. It reports whether there were any.
func (s *Shard) release(key string) (found bool) {
	building := &s.space.d.building
	for k := range building.Range {
		if k := k.(rowKey); k.Name == key && k.Space == s.id().space {
			building.Delete(k)
			found = true
		}
	}
	return found
}

// Sweep deletes the elements of obsolete tables in the background, until the shard is lost or the DB is closed.
func (s *Shard) Sweep() {
	d := s.space.d
	if s.sweeps.Add(1) > 1 {
		return
	}
	d.spawn(func() {
		for failures := 0; ; {
			asked := s.sweeps.Load()
			err := s.sweep(d.life)
			if err != nil && !errors.Is(err, ErrStale) && failures < sweepAttempts && backoff.Sleep(d.life, sweepRetry) {
				failures++
			} else if s.sweeps.Add(-asked) == 0 {
				return
			}
		}
	})
}

func (s *Shard) sweep(ctx context.Context) error {
	for from := (Key{Family: familyGarbage}); ; {
		marks, err := s.scan(ctx, from, sweepPage)
		if err != nil || len(marks) == 0 {
			return err
		}
		for _, mark := range marks {
			if err := s.sweepTable(ctx, mark.Key); err != nil {
				return err
			}
			from = mark.Key
			from.Sub += "\x00"
		}
	}
}

func (s *Shard) sweepTable(ctx context.Context, mark Key) error {
	if _, building := s.space.d.building.Load(s.id().key(mark)); building {
		return nil
	}
	if _, ok, err := s.rows.Get(ctx, mark); err != nil || !ok { // the table may have been completed since the scan
		return err
	}
	for from := (Key{Family: mark.Sub, Name: mark.Name}); ; {
		rows, err := s.scan(ctx, from, sweepPage)
		if err != nil {
			return err
		}
		finished := len(rows) == 0
		if finished {
			rows = []Row{{Key: mark}}
		}
		for i, row := range rows {
			rows[i], from = Row{Key: row.Key, Delete: true}, row.Key
		}
		if err := await(ctx, func(done func(error)) { s.rows.Commit(rows, done) }); err != nil || finished {
			return err
		}
	}
}
