// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Replace writes a small file as a whole, and returns when that is durable. After an error what was there before is
// there still, or all that is new.
func Replace(fs vfs.FS, dir, name string, data []byte) error {
	name = fs.PathJoin(dir, name)
	f, err := fs.Create(name+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		return err
	}
	if err := fs.Rename(name+".new", name); err != nil {
		return err
	}
	return SyncDir(fs, dir)
}

// SyncDir makes it durable which files a folder has.
func SyncDir(fs vfs.FS, dir string) error {
	if dir == "" {
		dir = "."
	}
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
