// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func backupOf(t *testing.T, sizes ...int) []byte {
	t.Helper()
	d := openOn(t, vfs.NewMem())
	files := table[int, []byte](t, d, "files")
	for i, size := range sizes {
		update(t, d, func(tx *Tx) error { return files.Put(tx, i, make([]byte, size)) })
	}
	var file bytes.Buffer
	if err := d.Backup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// TestRestoreLargeRow: a row that fills a transaction is restored, though it shares its frame with others.
func TestRestoreLargeRow(t *testing.T) {
	needs.Time(t)
	file := backupOf(t, 200<<10, 4<<20-1024)
	d := openOn(t, vfs.NewMem())
	if err := d.Restore(t.Context(), bytes.NewReader(file)); err != nil {
		t.Fatal(err)
	}
	var again bytes.Buffer
	if err := d.Backup(t.Context(), &again); err != nil || !bytes.Equal(again.Bytes(), file) {
		t.Errorf("the restored database has %d bytes of %d, %v", again.Len(), len(file), err)
	}
}

// meanwhile is an empty reader that does something when it is read.
type meanwhile func()

func (f meanwhile) Read([]byte) (int, error) { f(); return 0, io.EOF }

// TestRestoreOvertaken: a restore does not take the unfinished table of a second one for its own.
func TestRestoreOvertaken(t *testing.T) {
	file := backupOf(t, 1000)
	d := openOn(t, vfs.NewMem())
	second := meanwhile(func() {
		if err := d.Restore(t.Context(), bytes.NewReader(file[:500])); !errors.Is(err, ErrBackup) {
			t.Errorf("half a backup: %v", err)
		}
	})
	end := len(file) - 1
	err := d.Restore(t.Context(), io.MultiReader(bytes.NewReader(file[:end]), second, bytes.NewReader(file[end:])))
	if !errors.Is(err, ErrNoTable) {
		t.Errorf("the restore that was overtaken ends with %v", err)
	}
}
