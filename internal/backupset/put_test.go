// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"context"
	"io"
	"testing"

	"github.com/banyan-go/banyan/internal/backupfile"
)

// racedDir calls race before it opens an object.
type racedDir struct {
	Dir
	race func()
}

func (d racedDir) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d.race()
	return d.Dir.Get(ctx, name)
}

func TestPutKeepsBackupOfSameSecond(t *testing.T) {
	dir, p := Dir(t.TempDir()), Point{Service: "shop", Time: sampleTime}
	version := func(n int) func(io.Writer) error {
		return func(w io.Writer) error { return backupfile.NewWriter(w, backupfile.Header{Version: n}).Close() }
	}
	_, err := Put(t.Context(), racedDir{dir, func() {
		if _, err := Put(t.Context(), dir, p, version(2)); err != nil {
			t.Error(err)
		}
	}}, p, version(1))
	if points, _ := List(t.Context(), dir, ""); err != nil || len(points) != 1 {
		t.Errorf("got %d points and %v, want one point", len(points), err)
	}
}

func TestPutRejectsWriterThatFailsWithEOF(t *testing.T) {
	dir := Dir(t.TempDir())
	_, err := Put(t.Context(), dir, Point{Service: "shop", Time: sampleTime}, func(io.Writer) error { return io.EOF })
	if points, _ := List(t.Context(), dir, ""); err == nil || len(points) != 0 {
		t.Errorf("got %d points and %v, want only an error", len(points), err)
	}
}
