// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Once Upgrade has returned, older builds refuse the directory.
func TestUpgradeMarksDirectory(t *testing.T) {
	fs := vfs.NewMem()
	d := openOn(t, fs)
	update(t, d, func(tx *Tx) error { return versionTable.Put(tx, versionKey, versionRow{Now: txn.VersionHolds}) })
	d.Close()
	if err := writeFormat(fs, "db", folderFormats[txn.VersionHolds]); err != nil {
		t.Fatal(err)
	}
	d = openOn(t, fs)
	if err := d.Upgrade(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.Close()
	if version, err := checkFormat(fs, "db"); err != nil || version != newestVersion {
		t.Errorf("the directory is marked for version %d, %v, want %d", version, err, newestVersion)
	}
}
