// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/disk"
)

// oneRow stores each entry under the same key.
type oneRow struct{}

var oneRowKey = []byte{0x10}

func (oneRow) Apply(_, _ uint64, data []byte, _ pebble.Reader, w *pebble.Batch) (any, error) {
	return nil, w.Set(oneRowKey, data, nil)
}

func (oneRow) Spans(uint64) []Span { return []Span{{oneRowKey, []byte{0x11}}} }

// rowWatcher keeps the size of the row.
type rowWatcher struct{ size int }

func (w *rowWatcher) Applied(_ uint64, writes batchrepr.Reader) {
	for _, key, value, ok, _ := writes.Next(); ok; _, key, value, ok, _ = writes.Next() {
		if bytes.Equal(key, oneRowKey) {
			w.size = len(value)
		}
	}
}

func (*rowWatcher) Replaced(uint64) {}

const smallMemTable = 256 << 10

func openOneRow(t *testing.T) *Store {
	s, err := Open(disk.Options{FS: vfs.NewMem(), Dir: "state", MemTableBytes: smallMemTable}, 1, oneRow{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func applyRow(t *testing.T, s *Store, index uint64, size int) {
	e, err := s.Entries(1)
	if err != nil {
		t.Fatal(err)
	}
	_, err = e.Apply(Applied{index, 1}, make([]byte, size), nil)
	if err := errors.Join(err, e.Commit()); err != nil {
		t.Fatal(err)
	}
}

// Pebble empties a batch of half a memtable when it commits.
func TestCommitsOfAllSizesAreFollowed(t *testing.T) {
	s, w := openOneRow(t), &rowWatcher{}
	defer s.Close()
	s.Watch(w)
	isRow := func(key []byte) bool { return bytes.Equal(key, oneRowKey) }
	mark := s.Changes(1, Mark{}, 0, isRow).Mark
	for i, size := range []int{1, smallMemTable/2 - 4096, smallMemTable / 2, 5 * smallMemTable, 2} {
		index, before := uint64(i+1), s.reclaimer.written.Load()
		applyRow(t, s, index, size)
		if w.size != size {
			t.Errorf("the watcher has %d bytes, want %d", w.size, size)
		}
		changed := s.Changes(1, mark, index, isRow)
		mark = changed.Mark
		if !changed.Complete || len(changed.Keys) != 1 {
			t.Errorf("%d bytes: a backup gets %+v", size, changed)
		}
		if after := s.reclaimer.written.Load(); after <= before {
			t.Errorf("%d bytes: the sequence number goes from %d to %d", size, before, after)
		}
	}
}

// The bubble fails if the old store or its import leaves a goroutine.
func TestReadersOutliveReplacedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := openOneRow(t), openOneRow(t)
		defer next.Close()
		applyRow(t, old, 1, 10)
		applyRow(t, next, 1, 20)
		value, held, err := old.Reader().Get(oneRowKey)
		_, importErr := old.Import(2, Applied{1, 1}, Conf{})
		if err := errors.Join(err, importErr, old.Abandon()); err != nil {
			t.Fatal(err)
		}
		old.Retire(next)
		if old.Release() || len(value) != 10 {
			t.Fatal("released while a value is held")
		}
		if err := held.Close(); err != nil || !old.Release() {
			t.Fatalf("not released: %v", err)
		}
		view := old.View()
		defer view.Close()
		if value, err := disk.Get(view, oneRowKey); len(value) != 20 {
			t.Errorf("a late view gets %d bytes, %v", len(value), err)
		}
		if _, err := disk.Get(old.Reader(), oneRowKey); !errors.Is(err, disk.ErrDead) {
			t.Errorf("a late read: %v", err)
		}
		if err := old.Flush(); !errors.Is(err, disk.ErrDead) {
			t.Errorf("a late flush: %v", err)
		}
	})
}
