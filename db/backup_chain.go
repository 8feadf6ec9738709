// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/db/internal/state"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/dbhook"
)

// An increment is read from the same kind of snapshot as a full backup. Each group's replica says which keys have
// changed since the last one, and only those are read. If it cannot, as after a restart or a split, the increment has
// all rows of that group. So does it of a new table.

// backupChain implements dbhook.BackupChain.
type backupChain struct {
	db *database
	// Of the last backup that was saved.
	marks  map[uint64]state.Mark
	tables []backupTable
}

// NewBackupChain returns a chain without any backup.
func (internals) NewBackupChain(d *DB) dbhook.BackupChain { return &backupChain{db: databaseOf(d)} }

func (c *backupChain) Next(ctx context.Context, full bool, save func(write func(io.Writer) error) error) error {
	var marks map[uint64]state.Mark
	var s *backupSnapshot
	// Tracking must begin before the snapshot that the next increment follows.
	for attempt, unready := 0, true; unready && attempt < 2; attempt++ {
		if s != nil {
			s.close()
		}
		var err error
		s, err = c.db.openBackup(ctx)
		if err != nil {
			return err
		}
		marks, unready = c.findChanges(s)
	}
	defer s.close()
	s.header.Increment = !full
	if !full {
		s.known = c.tables
	}
	err := s.saveWith(save)
	if err == nil {
		c.marks, c.tables = marks, s.tables
	}
	return err
}

// fullBackups is a dbhook.BackupChain that takes no increments, so the database need not track changes.
type fullBackups struct{ db *database }

// FullBackups returns a chain whose backups are all full.
func (internals) FullBackups(d *DB) dbhook.BackupChain { return fullBackups{databaseOf(d)} }

// Next takes the snapshot before it calls save, so that a backup has nothing that is later than its name.
func (f fullBackups) Next(ctx context.Context, _ bool, save func(write func(io.Writer) error) error) error {
	s, err := f.db.openBackup(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	return s.saveWith(save)
}

// findChanges sets s.changed.
func (c *backupChain) findChanges(s *backupSnapshot) (marks map[uint64]state.Mark, unready bool) {
	marks, s.changed = map[uint64]state.Mark{}, map[uint64][][]byte{}
	parts := s.tx.sorted()
	var mu sync.Mutex
	_ = s.tx.concurrently(len(parts), func(ctx context.Context, i int) error { // a group that fails is read whole
		group := parts[i].group
		v, ok := parts[i].view.(trackedView)
		if !ok {
			return nil
		}
		changed := v.changes(ctx, c.marks[group])
		mu.Lock()
		defer mu.Unlock()
		marks[group], unready = changed.Mark, unready || changed.Unready
		if changed.Complete {
			s.changed[group] = changed.Keys
		}
		return nil
	})
	return marks, unready
}

// changedRows reads the changed rows of a table in key order, a page from each group at a time.
type changedRows struct {
	tx     *Tx
	keys   [][]byte            // not yet returned
	unread map[uint64][][]byte // by group
	read   map[uint64][]farRow
}

func newChangedRows(tx *Tx, keys [][]byte) *changedRows {
	slices.SortFunc(keys, func(a, b []byte) int { return bytes.Compare(txn.Inner(a), txn.Inner(b)) })
	c := &changedRows{tx, keys, map[uint64][][]byte{}, map[uint64][]farRow{}}
	for _, key := range keys {
		group := tx.layout().GroupOf(key)
		c.unread[group] = append(c.unread[group], key)
	}
	return c
}

// until passes on the rows before a key, or with nil all.
func (c *changedRows) until(end []byte, write func(key, value []byte, deleted bool) error) error {
	for ; len(c.keys) > 0 && (end == nil || before(c.keys[0], end, false)); c.keys = c.keys[1:] {
		group := c.tx.layout().GroupOf(c.keys[0])
		rows := c.read[group]
		if len(rows) == 0 {
			var err error
			rows, err = c.tx.parts[group].view.(trackedView).getMany(c.tx.ctx, c.unread[group])
			if err != nil {
				return err
			}
			c.unread[group] = c.unread[group][len(rows):]
		}
		c.read[group] = rows[1:]
		if err := write(c.keys[0], rows[0].Value, rows[0].Version == 0); err != nil {
			return err
		}
	}
	return nil
}
