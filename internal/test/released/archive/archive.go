// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Unpack extracts the named files and directories of a .tgz file into a temporary directory, and returns that
// directory. It removes the prefix "data/" from paths, and fails the test if a name is missing.
func Unpack(t testing.TB, file string, names ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		path := strings.TrimPrefix(h.Name, "data/")
		for _, name := range names {
			if path != name && !strings.HasPrefix(path, name+"/") {
				continue
			}
			found[name] = true
			if err := extract(filepath.Join(dir, filepath.FromSlash(path)), h, r); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(found) != len(names) {
		t.Fatalf("of %v the archive has only %v", names, found)
	}
	return dir
}

// extract writes one entry. Blocks of zeros become holes: a log is 37 MB long, and nearly empty.
func extract(path string, h *tar.Header, r io.Reader) error {
	if h.FileInfo().IsDir() {
		return os.MkdirAll(path, h.FileInfo().Mode().Perm())
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, h.FileInfo().Mode().Perm())
	if err != nil {
		return err
	}
	defer f.Close()
	block, empty := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); ; {
		n, err := io.ReadFull(r, block)
		if !bytes.Equal(block[:n], empty[:n]) {
			if _, err := f.WriteAt(block[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		switch err {
		case nil:
		case io.EOF, io.ErrUnexpectedEOF:
			return errors.Join(f.Truncate(h.Size), f.Close())
		default:
			return err
		}
	}
}
