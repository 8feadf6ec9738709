// SPDX-License-Identifier: Apache-2.0

package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// walCategory is what pebble calls the files of its log.
const walCategory vfs.DiskWriteCategory = "pebble-wal"

// logFile is a file of pebble's log on a real disk. It has its final size from the start, so a sync need not write
// metadata. Pebble takes the zeros for the end of the log, as it does with what an earlier use of a file has left.
type logFile struct{ vfs.File }

func newLogFile(f vfs.File) *logFile { return &logFile{f} }

// Preallocate implements vfs.File.
func (f *logFile) Preallocate(offset, length int64) error {
	if extend(f.Fd(), offset, length) == nil {
		return nil
	}
	return f.File.Preallocate(offset, length)
}
