// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/disk"
)

const importPrefix = "import-"

// Import is a group's state on its way in: a sorted table that is written beside the store until it is complete. It belongs to one goroutine
// at a time.
type Import struct {
	At   Applied
	Conf Conf

	s     *Store
	group uint64
	path  string
	w     *sstable.Writer
	last  []byte
	spans []Span
}

// imports are those of a store.
type imports struct {
	begun atomic.Int64
	// open has each *Import whose writer, with its goroutine and its file, is open. Removing one takes over the writer.
	open sync.Map
}

// take reports whether the caller is the one to close the writer of m.
func (all *imports) take(m *Import) bool {
	_, ok := all.open.LoadAndDelete(m)
	return ok
}

// discard gives up the imports that a stopped host has left.
func (all *imports) discard() {
	for m := range all.open.Range {
		_ = m.(*Import).Discard() // a file that stays is swept at the next start
	}
}

// Import begins to take in a group's state.
func (s *Store) Import(group uint64, at Applied, conf Conf) (*Import, error) {
	m := &Import{At: at, Conf: conf, s: s, group: group, path: s.guard.PathJoin(s.dir, fmt.Sprintf("%s%d-%d.sst", importPrefix, group, s.imports.begun.Add(1))), spans: s.machineSpans(group, conf.Level)}
	f, err := s.guard.Create(m.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	m.w = sstable.NewWriter(objstorageprovider.NewFileWritable(f), s.options)
	s.imports.open.Store(m, nil)
	var v [16]byte
	binary.BigEndian.PutUint64(v[:], at.Index)
	binary.BigEndian.PutUint64(v[8:], at.Term)
	err = errors.Join(m.w.Set(disk.GroupKey(group, 'a'), v[:]), m.w.Set(disk.GroupKey(group, 'c'), conf.Encode()))
	if err != nil {
		return nil, errors.Join(err, m.Discard())
	}
	return m, nil
}

// Add takes rows as Export.Next gives them. Rows that are not in order, or not of the group, are an error.
func (m *Import) Add(rows []byte) error {
	for d := (Decoder{B: rows}); len(d.B) > 0; {
		k, v := d.Bytes(), d.Bytes()
		if d.Bad {
			return errors.New("state: a row of a snapshot is cut off")
		}
		if bytes.Compare(k, m.last) <= 0 {
			return fmt.Errorf("state: a snapshot's key %x does not follow %x", k, m.last)
		}
		for len(m.spans) > 0 && bytes.Compare(k, m.spans[0].To) >= 0 {
			m.spans = m.spans[1:]
		}
		if len(m.spans) == 0 || bytes.Compare(k, m.spans[0].From) < 0 {
			return fmt.Errorf("state: a snapshot's key %x is not of its group", k)
		}
		m.last = append(m.last[:0], k...)
		if err := m.w.Set(k, v); err != nil {
			return err
		}
	}
	return nil
}

// Finish replaces the group's state. When it returns without error that is durable. Other groups may not be:
// pebble flushes the memtable only if it overlaps the import.
func (m *Import) Finish() error {
	if err := m.s.Enter(); err != nil {
		return err
	}
	defer m.s.Leave()
	if !m.s.imports.take(m) {
		return errors.New("state: the snapshot was discarded")
	}
	defer m.s.cache.Replacing(m.group)()
	// What the group had here goes away in the same step: the rows of one table lie above its own deletions of ranges.
	spans, err := m.s.spans(m.group, m.Conf.Level)
	for _, sp := range spans {
		err = errors.Join(err, m.w.DeleteRange(sp.From, sp.To))
	}
	if err := errors.Join(err, m.w.Close()); err != nil { // syncs the file
		return m.s.guard.Fail("import", err)
	}
	if err := m.s.db.Ingest(context.Background(), []string{m.path}); err != nil {
		return m.s.guard.Fail("import", err)
	}
	if err := m.s.Err(); err != nil {
		return err
	}
	_ = m.s.settle() // Err reports a failure
	if r, ok := m.s.machine.(Replacer); ok {
		r.Replaced(m.group)
	}
	m.s.replaced(m.group)
	return nil
}

// Discard gives the import up.
func (m *Import) Discard() error {
	if !m.s.imports.take(m) {
		return nil
	}
	return errors.Join(m.w.Close(), m.s.guard.Remove(m.path))
}
