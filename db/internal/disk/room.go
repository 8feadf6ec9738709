// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// roomBytes is how much must fit on a disk before a store is opened there that it has failed: what opening writes, and
// some more.
const roomBytes = 32 << 20

// HasRoom finds out whether files can be written in a folder, by writing one, which is removed again.
func HasRoom(fs vfs.FS, dir string) error { return fits(fs, dir, roomBytes) }

// CheckWritable fails if nothing can be written in a directory.
func CheckWritable(fs vfs.FS, dir string) error { return fits(fs, dir, 1) }

// fits writes a file of the given size, and removes it.
func fits(fs vfs.FS, dir string, size int) (err error) {
	name := fs.PathJoin(dir, "room")
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("cannot create a file: %w", err)
	}
	piece := make([]byte, min(size, 1<<20))
	for i := 0; i < size/len(piece) && err == nil; i++ {
		_, err = f.Write(piece)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close(), fs.Remove(name))
}
