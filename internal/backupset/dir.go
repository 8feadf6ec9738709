// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/wholefile"
)

// Dir is a backup.Store in a directory, which Put creates. Its methods block for as long as the volume does.
type Dir string

// Put implements backup.Store. Until it returns, or after a crash, there is a file NAME.RANDOM.new.
func (d Dir) Put(_ context.Context, name string, r io.Reader) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return wholefile.Write(filepath.Join(string(d), name), func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// Get implements backup.Store.
func (d Dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

// List implements backup.Store.
func (d Dir) List(_ context.Context, after string) (list []backup.Object, _ error) {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if e.Name() <= after || e.IsDir() {
			continue
		}
		if info, err := e.Info(); err == nil {
			list = append(list, backup.Object{Name: e.Name(), Size: info.Size(), Modified: info.ModTime()})
		} else if ignoreMissing(err) != nil {
			return nil, err
		}
	}
	return list, ignoreMissing(err)
}

// Delete implements backup.Store.
func (d Dir) Delete(_ context.Context, name string) error {
	return ignoreMissing(os.Remove(filepath.Join(string(d), name)))
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
