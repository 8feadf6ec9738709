// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// flushCategory is what pebble calls the sstables that a flush writes.
const flushCategory vfs.DiskWriteCategory = "pebble-memtable-flush"

// quietFS keeps pebble consistent after its disk has failed, so that the store can be closed. Pebble itself cannot
// survive that: it unlocks an unlocked mutex if it cannot rotate the WAL, panics if it cannot sync its directory, calls
// Fatalf if it cannot write the MANIFEST, and retries a flush for ever while writers wait for it.
//
//   - Pebble never reads the WAL, the MANIFEST, the markers or the options that it has written. Their failures are
//     hidden, and what follows is discarded.
//   - A flush fails once, and its retry goes to memory. The memtables bound that, since the owner stops writing.
//   - A compaction or an ingestion fails, and the scheduler starts no other.
//
// The guard still records the failure, and refuses all later changes. A write or a flush is therefore durable only if
// Guard.Err is nil afterwards.
type quietFS struct {
	*Guard
	flushed *vfs.MemFS // the sstables of flushes after the failure, by base name
}

// Create implements vfs.FS.
func (q quietFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := q.Guard.Create(name, c)
	switch {
	case !strings.HasSuffix(name, ".sst"):
		return q.wrap(c, f, err)
	case err != nil && c == flushCategory:
		return q.flushed.Create(q.PathBase(name), c)
	}
	return f, err
}

// ReuseForWrite implements vfs.FS.
func (q quietFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := q.Guard.ReuseForWrite(old, name, c)
	return q.wrap(c, f, err)
}

func (q quietFS) wrap(c vfs.DiskWriteCategory, f vfs.File, err error) (vfs.File, error) {
	if err != nil { // only the writes that are already in progress reach this file
		return vfs.NewMem().Create("discarded", c)
	}
	return quietFile{f, q.Guard}, nil
}

// Rename implements vfs.FS.
func (q quietFS) Rename(old, name string) error {
	_ = q.Guard.Rename(old, name) // the guard has recorded it
	return nil
}

// Open implements vfs.FS.
func (q quietFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if f, err := q.flushed.Open(q.PathBase(name)); err == nil {
		return f, nil
	}
	return q.Guard.Open(name, opts...)
}

// Stat implements vfs.FS.
func (q quietFS) Stat(name string) (vfs.FileInfo, error) {
	if info, err := q.flushed.Stat(q.PathBase(name)); err == nil {
		return info, nil
	}
	return q.Guard.Stat(name)
}

// OpenDir implements vfs.FS.
func (q quietFS) OpenDir(name string) (vfs.File, error) {
	f, err := q.Guard.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return quietFile{f, q.Guard}, nil
}

// quietFile reports its errors only to the guard.
type quietFile struct {
	vfs.File
	guard *Guard
}

func (f quietFile) hide(err error) error {
	if err != nil {
		_ = f.guard.Fail("write a file", err)
	}
	return nil
}

func (f quietFile) Write(p []byte) (int, error) {
	_, err := f.File.Write(p)
	return len(p), f.hide(err)
}

func (f quietFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, f.hide(err)
}

// Stat is called for the size of a recycled file.
func (f quietFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		_ = f.hide(err)
		return vfs.NewMemFile(nil).Stat()
	}
	return info, nil
}

func (f quietFile) Sync() error     { return f.hide(f.File.Sync()) }
func (f quietFile) SyncData() error { return f.hide(f.File.SyncData()) }
func (f quietFile) Close() error    { return f.hide(f.File.Close()) }
