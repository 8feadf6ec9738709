// SPDX-License-Identifier: Apache-2.0

package raftlog

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/internal/test/faultydisk"
)

// failingDisk fails one change of the WAL or its directory.
type failingDisk struct {
	vfs.FS // files, with the failure
	files  *vfs.MemFS
	left   atomic.Int64 // the change that takes this to 0 fails
}

func (d *failingDisk) intercept(op errorfs.Op) error {
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpReuseForWrite, errorfs.OpFileWrite, errorfs.OpFileSync, errorfs.OpFileSyncData,
		errorfs.OpFileStat:
		if (op.Path == "log" || strings.HasSuffix(op.Path, ".log")) && d.left.Add(-1) == 0 {
			return syscall.ENOSPC
		}
	}
	return nil
}

func openSmall(t *testing.T, fs vfs.FS) *Store {
	t.Helper()
	s, err := Open(disk.Options{FS: fs, Dir: "log", MemTableBytes: 256 << 10}, func() uint64 { return 1 })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // a store that has failed returns its failure
	return s
}

func openOnFailingDisk(t *testing.T) (*Store, *failingDisk) {
	t.Helper()
	d := &failingDisk{files: vfs.NewCrashableMem()}
	d.FS = faultydisk.Wrap(d.files, d.intercept)
	return openSmall(t, d), d
}

// commitOrAbandon stops waiting for a store that has failed, as the host does: a commit may be waiting for a flush.
func commitOrAbandon(s *Store, b Batch) error {
	result := make(chan error, 1)
	go func() { result <- s.Commit(b, true) }()
	for {
		select {
		case err := <-result:
			return err
		case <-time.After(100 * time.Millisecond):
			if err := s.Err(); err != nil {
				return err
			}
		}
	}
}

// TestDiskFailsAtEachStep fails each change of the WAL in turn, across several rotations. The process must survive, and
// every commit that has succeeded must be durable.
func TestDiskFailsAtEachStep(t *testing.T) {
	data := make([]byte, 60<<10)
	for step := range int64(80) {
		s, d := openOnFailingDisk(t)
		l := load(t, s)
		d.left.Store(step + 1)
		var committed uint64
		var err error
		for err == nil && committed < 100 {
			entry := &pb.Entry{Index: new(committed + 1), Term: new(uint64(1)), Type: pb.EntryNormal.Enum(), Data: data}
			err = commitOrAbandon(s, Batch{{Log: l, Entries: []*pb.Entry{entry}}})
			if err == nil {
				committed++
			}
		}
		if !errors.Is(err, disk.ErrDead) || !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("step %d: got %v, want the error of the disk", step, err)
		}
		restarted := openSmall(t, d.files.CrashClone(vfs.CrashCloneCfg{}))
		if last, err := load(t, restarted).LastIndex(); err != nil || last < committed {
			t.Fatalf("step %d: the log has %d of %d committed entries: %v", step, last, committed, err)
		}
	}
}

func TestEveryWriteReportsFailedWAL(t *testing.T) {
	for name, write := range map[string]func(*Store) error{
		"Probe":     (*Store).Probe,
		"Close":     (*Store).Close,
		"SetMember": func(s *Store) error { return s.SetMember(1, 2) },
		"Seal": func(s *Store) error {
			_, err := s.Seal()
			return err
		},
	} {
		s, d := openOnFailingDisk(t)
		d.left.Store(1)
		if err := write(s); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: got %v, want the error of the disk", name, err)
		}
	}
}

// TestOpenFailsAtEachStep also checks that a store which has failed to open releases its directory.
func TestOpenFailsAtEachStep(t *testing.T) {
	for step := int64(1); ; step++ {
		d := &failingDisk{files: vfs.NewMem()}
		d.left.Store(step)
		fs := faultydisk.Wrap(d.files, d.intercept)
		s, err := Open(disk.Options{FS: fs, Dir: "log"}, func() uint64 { return 1 })
		if d.left.Swap(0) > 0 && err == nil { // Open has fewer steps
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			return
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("step %d: got %v, want the error of the disk", step, err)
		}
		openSmall(t, d.files)
	}
}
