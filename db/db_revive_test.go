// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// fullDisk is a file system in memory that can run out of room.
type fullDisk struct {
	vfs.FS
	full atomic.Bool
}

func (d *fullDisk) room() error {
	if d.full.Load() {
		return syscall.ENOSPC
	}
	return nil
}

func (d *fullDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.room(); err != nil {
		return nil, err
	}
	f, err := d.FS.Create(name, c)
	return &fullFile{f, d}, err
}

type fullFile struct {
	vfs.File
	d *fullDisk
}

func (f *fullFile) Write(p []byte) (int, error) {
	if err := f.d.room(); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// TestFullDiskComesBack: a database whose disk is full says so, and goes on by itself when there is room again, with
// all that was acknowledged. What is left of the failed store would never let a bubble end.
func TestFullDiskComesBack(t *testing.T) {
	needs.Time(t)
	disk := &fullDisk{FS: vfs.NewMem()}
	d, err := open(disk, "db")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	tab := partitioned[int, int](t, d, "rows", Stored(DiskRAM))
	for i := range 100 {
		update(t, d, func(tx *Tx) error { return tab.Put(tx, i, i) })
	}
	disk.full.Store(true)
	if err := d.Update(t.Context(), func(tx *Tx) error { return tab.Put(tx, -1, 1) }); !errors.Is(err, ErrDead) {
		t.Errorf("on a full disk an update ends with %v", err)
	}
	<-d.Done()
	if !errors.Is(d.Err(), syscall.ENOSPC) {
		t.Errorf("the reason is %v", d.Err())
	}
	disk.full.Store(false)
	revived(t, d)
	update(t, d, func(tx *Tx) error {
		for i := range 100 {
			if n, ok, err := tab.Lookup(tx, i); n != i || !ok || err != nil {
				return fmt.Errorf("row %d: %d %v %w", i, n, ok, err)
			}
		}
		return tab.Put(tx, 1000, 7)
	})
	if n, ok, err := tab.Dirty(t.Context(), 1000); n != 7 || !ok || err != nil {
		t.Errorf("in memory: %d %v %v", n, ok, err)
	}
}

// revived waits until a database goes on whose disk had failed.
func revived(t *testing.T, d *DB) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); d.Err() != nil; pause(t.Context(), 10*time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("with room again: %v", d.Err())
		}
	}
}

// TestFullDiskOfOne: the disk of one node of three is full. Others go on, and so does who uses that node; its replicas
// come back by themselves.
func TestFullDiskOfOne(t *testing.T) {
	needs.Time(t)
	p := newParty(t, 3, Options{})
	p.opts.Expect = sims(p.names)
	disk := &fullDisk{FS: vfs.NewMem()}
	p.fs[p.names[0]] = disk
	p.start(p.names...)
	d := p.dbs[p.names[0]]
	tab := partitioned[string, int](t, d, "rows")
	disk.full.Store(true)
	for i := 0; d.Err() == nil; i++ { // some of it ends with the disk
		_ = d.Update(t.Context(), func(tx *Tx) error { return tab.Put(tx, fmt.Sprint(i%30), i) })
	}
	for i := range 30 {
		update(t, d, func(tx *Tx) error { return tab.Put(tx, fmt.Sprint(i), 7) })
	}
	list, err := At("n2@sim").Troubles(p.sim.Node("n3@sim").Context(t.Context()))
	if err != nil || len(list) != 1 || list[0].Node != "n1@sim" || !strings.Contains(list[0].Why, syscall.ENOSPC.Error()) {
		t.Errorf("another node says of it: %v, %v", list, err)
	}
	disk.full.Store(false)
	revived(t, d)
	p.until(30*time.Second, "its replicas are there", func() bool {
		for _, g := range groups() {
			if !databaseOf(d).member.watch.has(g) {
				return false
			}
		}
		return true
	})
	for name, d := range p.dbs {
		if sum, err := total(t.Context(), d, partitioned[string, int](t, d, "rows")); sum != 210 || err != nil {
			t.Errorf("%s sees %d, %v", name, sum, err)
		}
	}
}

// noState is a file system on which the state's store does not open.
type noState struct{ vfs.FS }

func (fs noState) MkdirAll(dir string, mode os.FileMode) error {
	if strings.HasSuffix(dir, "state") {
		return syscall.EIO
	}
	return fs.FS.MkdirAll(dir, mode)
}

// TestVainRevivalLeavesNothing: a goroutine of the log's store would not let the bubble end.
func TestVainRevivalLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, r := &database{fs: noState{vfs.NewMem()}, dir: "db"}, &running{}
		if err := d.openDisk(r); !errors.Is(err, syscall.EIO) || r.log == nil {
			t.Fatal(err)
		}
		if err := r.close(); err != nil {
			t.Error(err)
		}
	})
}

// The bubble fails if a goroutine is left.
func TestOpenOnFullDiskLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fullDisk{FS: vfs.NewMem()}
		d, err := open(disk, "db")
		if err != nil {
			t.Fatal(err)
		}
		rows := partitioned[int, int](t, d, "rows")
		update(t, d, func(tx *Tx) error { return rows.Put(tx, 1, 1) })
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		disk.full.Store(true)
		if _, err := open(disk, "db"); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want ENOSPC", err)
		}
	})
}
