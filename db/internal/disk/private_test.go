// SPDX-License-Identifier: Apache-2.0

//go:build unix

package disk

import (
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPrivate: a folder that others could read is closed to them, with one warning.
func TestPrivate(t *testing.T) {
	var said strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&said)
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Private(dir, dir, dir+"/new"); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 || strings.Count(said.String(), "WARN") != 1 {
		t.Errorf("%v, %v; the log has %q", st, err, &said)
	}
}

func TestDirectoryOfAnotherOwner(t *testing.T) {
	parent, err := os.MkdirTemp("/tmp", "private") // the parents of t.TempDir may be private
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(parent)
	dir := filepath.Join(parent, "log")
	for _, c := range []struct {
		parent, dir os.FileMode
		refused     bool
	}{{0o755, 0o777, true}, {0o755, 0o770, false}, {0o700, 0o777, false}} {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, c.dir), os.Chmod(parent, c.parent)); err != nil {
			t.Fatal(err)
		}
		err := makePrivate(dir, func(string, os.FileMode) error { return os.ErrPermission })
		if (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
