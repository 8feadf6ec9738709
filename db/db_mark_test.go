// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Opening a directory raises it to the base version, so that builds which cannot read that refuse it.
func TestOpenMarksDirectory(t *testing.T) {
	fs := vfs.NewMem()
	d := openOn(t, fs)
	update(t, d, func(tx *Tx) error { return versionTable.Put(tx, versionKey, versionRow{Now: txn.VersionHolds}) })
	d.Close()
	if err := writeFormat(fs, "db", folderFormats[txn.VersionHolds]); err != nil {
		t.Fatal(err)
	}
	d = openOn(t, fs)
	if v := databaseOf(d).version(); v != baseVersion {
		t.Errorf("the database has version %d, want %d", v, baseVersion)
	}
	d.Close()
	if version, err := checkFormat(fs, "db"); err != nil || version != baseVersion {
		t.Errorf("the directory is marked for version %d, %v, want %d", version, err, baseVersion)
	}
}
