// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestLogFileSync(t *testing.T) {
	f, err := NewGuard(vfs.Default).Create(filepath.Join(t.TempDir(), "log"), walCategory)
	if err != nil {
		t.Fatal(err)
	}
	write := func() {
		t.Helper()
		if _, err := f.Write([]byte("an entry")); err != nil {
			t.Fatal(err)
		}
		if err := f.SyncData(); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Preallocate(0, 1<<20); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		write()
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// TestRecycledLogFile: a file of the log that is used again, as nearly all are, is synced as a new one is.
func TestRecycledLogFile(t *testing.T) {
	old := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(old, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := NewGuard(vfs.Default).ReuseForWrite(old, old+"2", walCategory)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := f.(*guarded).File.(*logFile); !ok {
		t.Error("it is a plain file")
	}
	if err := errors.Join(f.SyncData(), f.Close()); err != nil {
		t.Error(err)
	}
}
