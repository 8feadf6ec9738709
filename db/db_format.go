// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// folderFormats are the forms of what is in a folder, by the database's version. Format 1, which had no file that says so, had one group. A folder gets a newer one when something may be in it
// that older builds cannot read: they refuse it.
var folderFormats = []string{
	txn.VersionFirst: "2", txn.VersionHolds: "3", txn.VersionShards: "4", txn.VersionSplits: "5", txn.VersionTables: "6",
}

// readable are the formats that this build reads, for people.
func readable() string { return strings.Join(folderFormats, ", ") }

// markFormat gives the folder the format of a version.
func (d *database) markFormat(version int) error {
	d.formatting.Lock()
	defer d.formatting.Unlock()
	version = min(version, newestVersion)
	if have := d.format.Load(); int(have) >= version {
		return nil
	}
	if err := writeFormat(d.fs, d.dir, folderFormats[version]); err != nil {
		return err
	}
	d.format.Store(int32(version))
	return nil
}

// checkFormat looks which format a folder has, and gives a new one the first.
func checkFormat(fs vfs.FS, dir string) (version int, err error) {
	name := fs.PathJoin(dir, "format")
	f, err := fs.Open(name)
	if err == nil {
		b, err := io.ReadAll(io.LimitReader(f, 100))
		if err := errors.Join(err, f.Close()); err != nil {
			return 0, err
		}
		have := strings.TrimSpace(string(b))
		if version = slices.Index(folderFormats, have); version < 0 {
			return 0, fmt.Errorf("%w: %s has format %q, this version reads %s", ErrFormat, dir, have, readable())
		}
		return version, nil
	}
	if _, old := fs.Stat(fs.PathJoin(dir, "log")); old == nil {
		return 0, fmt.Errorf("%w: %s has format 1, this version reads %s", ErrFormat, dir, readable())
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	return txn.VersionFirst, writeFormat(fs, dir, folderFormats[txn.VersionFirst])
}

// writeFormat makes the file appear as a whole, and before anything else in the folder.
func writeFormat(fs vfs.FS, dir, format string) error {
	return errors.Join(disk.Replace(fs, dir, "format", []byte(format+"\n")), disk.SyncDir(fs, fs.PathDir(dir)))
}
