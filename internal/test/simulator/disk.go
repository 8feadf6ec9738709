// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"io/fs"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/banyan-go/banyan/internal/test/faultydisk"
)

const (
	diskSize = 64 << 30
	// syncTime is that of a healthy disk. A kill during it loses the write.
	syncTime = 500 * time.Microsecond
)

// disk is the disk of one machine. It outlives the incarnations of its node.
type disk struct {
	mu     sync.Mutex
	files  *vfs.MemFS
	random *rand.Rand
	slow   Duration // added to each sync of a log
	full   bool
	// stalledUntil holds all syncs of a paused machine.
	stalledUntil time.Time
}

func newDisk(seed uint64, number int) *disk {
	return &disk{files: vfs.NewCrashableMem(), random: rand.New(rand.NewPCG(seed, uint64(number)))}
}

// crash keeps what was synced, and sometimes part of the rest. The node that was killed continues on the old files.
func (d *disk) crash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	kept := []int{0, 0, 50, 100}[d.random.IntN(4)]
	d.files = d.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: d.random})
}

// replace installs an empty disk.
func (d *disk) replace() {
	d.change(func() { d.files = vfs.NewCrashableMem() })
}

func (d *disk) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// mount returns the file system for the next incarnation of the node.
func (d *disk) mount() vfs.FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	// The exit of a process releases its locks, also those of a store that has failed.
	d.files = d.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: d.random})
	return mounted{faultydisk.Wrap(d.files, d.intercept), d}
}

func (d *disk) intercept(op errorfs.Op) error {
	d.mu.Lock()
	full := d.full
	delay := max(syncTime+d.slow.std(), time.Until(d.stalledUntil))
	d.mu.Unlock()
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate:
		if full {
			return &fs.PathError{Op: "write", Path: op.Path, Err: syscall.ENOSPC}
		}
	case errorfs.OpFileSync, errorfs.OpFileSyncData:
		if inLogFlusher() {
			time.Sleep(delay)
		}
	}
	return nil
}

// inLogFlusher reports whether the caller is the goroutine that syncs Pebble's log for commits. Pebble may hold a mutex
// during any other sync, and virtual time cannot advance while a goroutine waits for one. The file's name does not
// distinguish them, because a log is also synced when it is rotated.
func inLogFlusher() bool {
	var callers [32]uintptr
	depth := runtime.Callers(1, callers[:])
	frames := runtime.CallersFrames(callers[:depth])
	for {
		frame, more := frames.Next()
		if strings.HasSuffix(frame.Function, "record.(*LogWriter).flushLoop") {
			return true
		}
		if !more {
			return false
		}
	}
}

type mounted struct {
	vfs.FS
	disk *disk
}

func (m mounted) GetDiskUsage(string) (vfs.DiskUsage, error) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.disk.full {
		return vfs.DiskUsage{TotalBytes: diskSize, UsedBytes: diskSize}, nil
	}
	return vfs.DiskUsage{TotalBytes: diskSize, AvailBytes: diskSize}, nil
}
