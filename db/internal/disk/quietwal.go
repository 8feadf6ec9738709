// SPDX-License-Identifier: Apache-2.0

package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// quietWAL hides the failures of the WAL and its directory from pebble. If a commit cannot rotate the WAL, pebble
// unlocks an unlocked mutex, which terminates the process.
//
// The guard still records the failure, and refuses all later changes. A write to such a store is therefore durable only
// if Guard.Err is nil afterwards.
type quietWAL struct{ *Guard }

// Create implements vfs.FS.
func (q quietWAL) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := q.Guard.Create(name, c)
	return q.wrap(c, f, err)
}

// ReuseForWrite implements vfs.FS.
func (q quietWAL) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := q.Guard.ReuseForWrite(old, name, c)
	return q.wrap(c, f, err)
}

func (q quietWAL) wrap(c vfs.DiskWriteCategory, f vfs.File, err error) (vfs.File, error) {
	switch {
	case c != walCategory:
		return f, err
	case err != nil: // only the writes that are already in progress reach this file
		return vfs.NewMem().Create("discarded", c)
	}
	return quietFile{f, q.Guard}, nil
}

// OpenDir implements vfs.FS.
func (q quietWAL) OpenDir(name string) (vfs.File, error) {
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
		_ = f.guard.Fail("write the WAL", err)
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
