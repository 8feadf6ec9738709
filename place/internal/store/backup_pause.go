// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backupfile"
)

// pausedBackup copies a backup, and adds the row of a pause. The pause then appears atomically with the
// restored tables, so no node can start work before it.
type pausedBackup struct {
	name   string
	in     *backupfile.Reader
	out    *backupfile.Writer
	copied bytes.Buffer // what out has written
	table  string       // that is being copied
	added  bool
	err    error // io.EOF at the end
}

// PausedBackup returns a backup that is like r, except that a name is paused in it. A backup without placed
// processes has no work to pause, and stays as it is.
func PausedBackup(r io.Reader, name string) (io.Reader, error) {
	in, err := backupfile.NewReader(r)
	if err != nil {
		return nil, err
	}
	b := &pausedBackup{name: name, in: in}
	b.out = backupfile.NewWriter(&b.copied, in.Header)
	return b, nil
}

func (b *pausedBackup) Read(p []byte) (int, error) {
	for b.copied.Len() == 0 && b.err == nil {
		b.err = b.copyNext()
	}
	if b.copied.Len() == 0 {
		return 0, b.err
	}
	return b.copied.Read(p)
}

// copyNext copies a row, the start of a table, or the end.
func (b *pausedBackup) copyNext() error {
	if row, ok := b.in.NextRow(); ok {
		return b.out.Row(row)
	}
	if b.table == shardsTable {
		if err := b.addPause(); err != nil {
			return err
		}
	}
	if table, ok := b.in.NextTable(); ok {
		b.table = table.Name
		return b.out.Table(table)
	}
	if err := b.in.Err(); err != nil {
		return err
	}
	if b.added && b.in.Version < 2 {
		return fmt.Errorf("%w: its work cannot be paused, because it is of database version 1: to let that work run at once, "+
			`start the service with -restore-paused=false, or pass --paused=false to "banyan db restore"`, backupfile.ErrInvalid)
	}
	if err := b.out.Close(); err != nil {
		return err
	}
	return io.EOF
}

func (b *pausedBackup) addPause() error {
	key, keyErr := hooks.EncodeKey(pauseKey(b.name))
	value, valueErr := etf.Marshal(pauseValue)
	if err := errors.Join(keyErr, valueErr); err != nil {
		return err
	}
	b.added = true
	return b.out.Row(backupfile.Row{Key: key, Value: value})
}
