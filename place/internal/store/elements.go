// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/codec"
)

// The elements of a place.Map are the rows of a family of its own, named by the id of its table. A record lists the
// tables that it refers to. A commit that removes a table from that list writes a garbage row, and Sweep deletes the
// elements and then that row. Deleting a large entity is therefore one small commit, which a crash cannot leave half
// done.

// Element is a row of a table.
type Element = codec.Row

// Limits of one save.
const (
	// MaxCommit is for the state, its reminders and its changed elements together. The rest of a log entry is left for
	// the fence, the due rows and framing.
	MaxCommit   = 4<<20 - 4<<10
	MaxElements = 10_000
	// RowOverhead bounds what a row takes in a commit beyond its content and the names of its kind and entity.
	RowOverhead = 96
)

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
	sweepPage   = 512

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

// elementWrites returns the rows that apply changes in order, and that mark the tables which r no longer has.
func (e *Entry) elementWrites(r Record, changes []Element) (writes []Row, garbage bool) {
	for _, id := range r.Tables {
		family := tableFamily(id)
		for _, c := range changes {
			if c.Table == id {
				writes = append(writes, Row{Key{Family: family, Name: e.key, Sub: c.Key}, c.Value, c.Value == nil})
			}
		}
	}
	for _, id := range e.tables {
		if !slices.Contains(r.Tables, id) {
			writes, garbage = append(writes, Row{Key: Key{Family: familyGarbage, Name: e.key, Sub: tableFamily(id)}}), true
		}
	}
	return writes, garbage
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
			if err != nil && !errors.Is(err, ErrStale) && failures < sweepAttempts && sleep(d.life, sweepRetry) {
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
		}
	}
}

func (s *Shard) sweepTable(ctx context.Context, mark Key) error {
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
