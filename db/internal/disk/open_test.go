// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// needingCompaction returns a disk with a store that pebble compacts when it opens it.
func needingCompaction(t *testing.T) vfs.FS {
	fs := vfs.NewMem()
	db, _, err := Open(Options{FS: fs, Dir: "store", Manual: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		if err := errors.Join(db.Set([]byte("key"), fmt.Append(nil, i), nil), db.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return fs
}

// The disk fills at each write in turn. Opening and closing must return, and the store must open again afterwards.
func TestDiskFillsWhileStoreOpens(t *testing.T) {
	for writes := int64(0); ; writes++ {
		fs := needingCompaction(t)
		var made atomic.Int64
		filling := errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && made.Add(1) > writes {
				return syscall.ENOSPC
			}
			return nil
		}))
		db, guard, failure := Open(Options{FS: filling, Dir: "store"}, func(o *pebble.Options) { o.DisableWAL = true })
		if failure == nil {
			failure = LifeOf(db, guard).Discard()
		}
		db, _, err := Open(Options{FS: fs, Dir: "store"}, func(o *pebble.Options) { o.DisableWAL = true })
		if err != nil {
			t.Fatalf("after %d writes and %v: %v", writes, failure, err)
		}
		value, err := Get(db, []byte("key"))
		if err := errors.Join(err, db.Close()); err != nil || string(value) != "7" {
			t.Fatalf("after %d writes: got %q, %v", writes, value, err)
		}
		if made.Load() <= writes {
			return
		}
		if failure == nil {
			t.Errorf("the failure of write %d was not reported", writes+1)
		}
	}
}
