// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// purgeStore is a store whose files a test searches.
type purgeStore struct {
	Life
	t *testing.T
}

func newPurgeStore(t *testing.T, wal bool) purgeStore {
	db, g, err := Open(Options{FS: vfs.NewMem(), Dir: "store", MemTableBytes: 1 << 20}, func(o *pebble.Options) {
		o.DisableWAL = !wal
		o.DisableTableStats = true // otherwise pebble may drop the tombstones on its own
		o.TargetFileSizes[0] = 16 << 10
	})
	if err != nil {
		t.Fatal(err)
	}
	s := purgeStore{LifeOf(db, g), t}
	t.Cleanup(func() { s.check(s.Close()) })
	return s
}

func (s purgeStore) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// incompressible returns a prefix followed by n random bytes.
func incompressible(prefix byte, n int) []byte {
	b := make([]byte, 1+n)
	_, _ = rand.Read(b) // it never fails
	b[0] = prefix
	return b
}

// holders lists the files that contain the end of a marker.
func (s purgeStore) holders(marker []byte) (list []string) {
	names, err := s.files("", "")
	s.check(err)
	for _, name := range names {
		f, err := s.guard.Open("store/" + name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		s.check(err)
		data, err := io.ReadAll(f)
		s.check(errors.Join(err, f.Close()))
		if bytes.Contains(data, marker[len(marker)-12:]) {
			list = append(list, name)
		}
	}
	return list
}

// wantPurged checks that pebble's own compaction leaves a marker in a kind of file, and that Purge removes it.
func (s purgeStore) wantPurged(marker []byte, kind string) {
	s.t.Helper()
	s.check(s.db.Compact(s.t.Context(), []byte{0x00}, highKey, false))
	s.db.TestOnlyWaitForCleaning()
	if list := s.holders(marker); !slices.ContainsFunc(list, func(name string) bool { return strings.Contains(name, kind) }) {
		s.t.Fatalf("before the purge the marker is in %v, want it in %s", list, kind)
	}
	s.check(s.Purge(s.t.Context()))
	if list := s.holders(marker); len(list) > 0 {
		s.t.Errorf("the marker is still in %v", list)
	}
}

func TestPurgeManifest(t *testing.T) {
	s, key := newPurgeStore(t, false), incompressible(0x10, 32)
	s.check(s.db.Set(key, nil, pebble.NoSync))
	s.check(s.db.Flush())
	s.check(s.db.Delete(key, pebble.NoSync))
	s.wantPurged(key, "MANIFEST")
}

// TestPurgeRecycledWAL puts the marker further into the WAL than the writes of a purge reach.
func TestPurgeRecycledWAL(t *testing.T) {
	s, value := newPurgeStore(t, true), incompressible(0, 100<<10)
	s.check(s.db.Set([]byte{0x10}, value, pebble.Sync))
	s.check(s.db.Delete([]byte{0x10}, pebble.Sync))
	s.wantPurged(value, ".log")
}

// TestPurgeBottomLevel lets a snapshot, which is closed since, carry a deleted row into one of many bottom sstables.
func TestPurgeBottomLevel(t *testing.T) {
	s, key := newPurgeStore(t, false), incompressible(0x11, 32)
	for i := range 1000 {
		s.check(s.db.Set(incompressible(0x10+byte(i%3), 32), incompressible(0, 500), pebble.NoSync))
	}
	s.check(s.db.Set(key, nil, pebble.NoSync))
	snapshot := s.db.NewSnapshot()
	s.check(s.db.Delete(key, pebble.NoSync))
	s.check(s.db.Compact(t.Context(), []byte{0x00}, highKey, false))
	s.check(snapshot.Close())
	s.wantPurged(key, ".sst")

	it, err := s.db.NewIter(nil)
	s.check(err)
	n := 0
	for it.First(); it.Valid(); it.Next() {
		n++
	}
	s.check(it.Close())
	if n != 1000 {
		t.Errorf("%d rows are left, want 1000", n)
	}
}

func TestPurgeWaitsForIterators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newPurgeStore(t, false), incompressible(0x10, 32)
		s.check(s.db.Set(key, nil, pebble.NoSync))
		s.check(s.db.Flush())
		it, err := s.db.NewIter(nil)
		s.check(err)
		s.check(s.db.Delete(key, pebble.NoSync))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := s.Purge(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), ".sst") {
			t.Errorf("Purge with an open iterator: %v", err)
		}
		s.check(it.Close())
		s.check(s.Purge(t.Context()))
		if list := s.holders(key); len(list) > 0 {
			t.Errorf("the key is still in %v", list)
		}
	})
}
