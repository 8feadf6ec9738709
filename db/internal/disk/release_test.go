// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/banyan-go/banyan/internal/test/faultydisk"
)

// fillStore writes through several flushes, a large batch and compactions. It returns the last row that is durable.
func fillStore(db *pebble.DB, g *Guard, wal bool) (durable int, err error) {
	for row := 1; row <= 12; row++ {
		value := make([]byte, 20<<10)
		if row%4 == 0 {
			value = make([]byte, 300<<10)
		}
		if err := errors.Join(db.Set([]byte("pad"), value, pebble.NoSync),
			db.Set([]byte("row"), []byte{byte(row)}, &pebble.WriteOptions{Sync: wal}), g.Err()); err != nil {
			return durable, err
		}
		if !wal || row%2 == 0 {
			if err := errors.Join(db.Flush(), g.Err()); err != nil {
				return durable, err
			}
		}
		durable = row
	}
	return durable, nil
}

// The disk fails at each change in turn, from the creation of the store to its close. No call may hang or panic, no
// file may stay open, and nothing durable may be lost. The bubble fails if a goroutine is left.
func TestFailedStoreLeavesNothing(t *testing.T) {
	for _, wal := range []bool{true, false} {
		t.Run(fmt.Sprint("wal=", wal), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for step := int64(1); failAtStep(t, wal, step); step++ {
				}
			})
		})
	}
}

// failAtStep reports whether the step was reached.
func failAtStep(t *testing.T, wal bool, step int64) bool {
	files := vfs.NewCrashableMem()
	var changes atomic.Int64
	fs := &countingFS{FS: faultydisk.Wrap(files, func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpCreate, errorfs.OpReuseForWrite, errorfs.OpRename, errorfs.OpFileWrite, errorfs.OpFileSync,
			errorfs.OpFileSyncData:
			if changes.Add(1) >= step {
				return syscall.ENOSPC
			}
		}
		return nil
	})}
	tune := func(o *pebble.Options) { o.DisableWAL = !wal }
	durable := 0
	db, g, err := Open(Options{FS: fs, Dir: "store", MemTableBytes: 256 << 10}, tune)
	if err == nil {
		durable, err = fillStore(db, g, wal)
		err = errors.Join(err, LifeOf(db, g).Close())
	}
	reached := changes.Load() >= step
	if reached != errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrDamaged) || !reached && err != nil {
		t.Fatalf("step %d (reached: %v): %v", step, reached, err)
	}
	if open := fs.open.Load(); open != 0 {
		t.Fatalf("step %d: %d files are open after %v", step, open, err)
	}
	db, _, err = Open(Options{FS: files.CrashClone(vfs.CrashCloneCfg{}), Dir: "store"}, tune)
	if err != nil {
		t.Fatalf("step %d: %v", step, err)
	}
	row, err := Get(db, []byte("row"))
	if err := errors.Join(err, db.Close()); err != nil || durable > 0 && (row == nil || int(row[0]) < durable) {
		t.Fatalf("step %d: row %v, want %d or later: %v", step, row, durable, err)
	}
	return reached
}

func TestReleaseWaitsForReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, g, err := Open(Options{FS: vfs.NewMem(), Dir: "store"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		life, view := LifeOf(db, g), db.NewSnapshot()
		if err := errors.Join(life.Enter(), life.Abandon()); err != nil {
			t.Fatal(err)
		}
		if life.Release() || !errors.Is(life.Enter(), ErrDead) {
			t.Error("released during a call, or a new call is admitted")
		}
		life.Leave()
		if life.Release() {
			t.Error("released under a snapshot")
		}
		if err := view.Close(); err != nil || !life.Release() {
			t.Errorf("not released without readers: %v", err)
		}
	})
}

// countingFS counts the open files.
type countingFS struct {
	vfs.FS
	open atomic.Int64
}

type countedFile struct {
	vfs.File
	fs *countingFS
}

func (f countedFile) Close() error {
	f.fs.open.Add(-1)
	return f.File.Close()
}

func (fs *countingFS) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	fs.open.Add(1)
	return countedFile{f, fs}, nil
}

func (fs *countingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.count(fs.FS.Create(name, c))
}

func (fs *countingFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.count(fs.FS.ReuseForWrite(old, name, c))
}

func (fs *countingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.count(fs.FS.Open(name, opts...))
}

func (fs *countingFS) OpenDir(name string) (vfs.File, error) { return fs.count(fs.FS.OpenDir(name)) }
