// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/backupfile"
)

// backupSnapshot is all tables at one moment. It keeps the database from closing until it is written or closed.
type backupSnapshot struct {
	tx      *Tx
	header  backupfile.Header
	tables  []backupTable
	close   func() // may be called again
	touched time.Time

	// For an increment: the tables of the backup before it, and the changed keys of the groups that know them.
	known   []backupTable
	changed map[uint64][][]byte
}

type backupTable struct {
	name string
	def  definition
}

func (d *database) openBackup(ctx context.Context) (*backupSnapshot, error) {
	if !d.users.enter() {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx) // that of a process is valid only on its own goroutine
	tx, err := d.freeze(ctx)
	if err != nil {
		cancel()
		d.users.leave()
		return nil, err
	}
	s := &backupSnapshot{tx: tx, touched: time.Now(), close: sync.OnceFunc(func() { tx.end(); cancel(); d.users.leave() })}
	version, err := versionTable.Get(tx, versionKey)
	s.header.Version = min(version.Now, newestVersion)
	if err == nil {
		err = tx.definitions(func(name string, def definition) error {
			if !strings.HasSuffix(name, halfRestored) {
				s.tables = append(s.tables, backupTable{name, def})
			}
			return nil
		})
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// write writes the snapshot and closes it.
func (s *backupSnapshot) write(w io.Writer) error {
	defer s.close()
	out := backupfile.NewWriter(slowWriter{w, s}, s.header)
	for _, t := range s.tables {
		if err := s.writeTable(out, t); err != nil {
			return err
		}
	}
	return out.Close()
}

func (s *backupSnapshot) writeTable(out *backupfile.Writer, t backupTable) error {
	defer s.tx.forgetReads()
	if err := s.keepOpen(); err != nil { // the tables before it may have had no rows
		return err
	}
	ref := t.def.ref(t.name)
	slotOf := func(key []byte) uint16 { return binary.BigEndian.Uint16(key[1:]) - ref.class.Base() }
	table := backupfile.Table{Name: t.name, Definition: t.def.encode()}
	isNew := !slices.ContainsFunc(s.known, func(k backupTable) bool { return k.name == t.name && k.def.ID == t.def.ID })
	var whole []txn.Scan
	var keys [][]byte
	for _, scan := range ref.ranges(s.tx.layout()) {
		changed, ok := s.changed[s.tx.layout().GroupOf(scan.From)]
		if !ok || isNew {
			whole = append(whole, scan)
			table.Replaced = append(table.Replaced, backupfile.Slots{First: slotOf(scan.From), Last: slotOf(scan.From) + scan.More})
			continue
		}
		for _, key := range changed {
			if id, _ := txn.TableOf(key); id == ref.id && scan.Covers(key) { // a split may have given it away
				keys = append(keys, key)
			}
		}
	}
	if isNew { // an earlier table of this name may have used other slots
		table.Replaced = []backupfile.Slots{{Last: txn.Slots - 1}}
	}
	if err := out.Table(table); err != nil {
		return err
	}
	write := func(key, value []byte, deleted bool) error {
		if err := s.keepOpen(); err != nil {
			return err
		}
		return out.Row(backupfile.Row{Slot: slotOf(key), Key: key[txn.PrefixLen:], Value: value, Deleted: deleted})
	}
	changed := newChangedRows(s.tx, keys)
	var failed error
	err := s.tx.rows(whole, false, func(key, value []byte) bool {
		failed = changed.until(key, write)
		if failed == nil {
			failed = write(key, value, false)
		}
		return failed == nil
	})
	err = errors.Join(err, failed)
	if err != nil {
		return err
	}
	return changed.until(nil, write)
}

// keepOpen keeps other nodes from closing the snapshot's views.
func (s *backupSnapshot) keepOpen() error {
	if time.Since(s.touched) < touchEvery {
		return nil
	}
	s.touched = time.Now()
	return s.tx.touch()
}

// slowWriter keeps a snapshot open while a write blocks, as during the upload of a part.
type slowWriter struct {
	w io.Writer
	s *backupSnapshot
}

func (p slowWriter) Write(b []byte) (int, error) {
	defer p.s.keepOpenMeanwhile()()
	return p.w.Write(b)
}

// keepOpenMeanwhile keeps the snapshot open in the background. Nothing else may use it until stop has been called,
// which may happen more than once.
func (s *backupSnapshot) keepOpenMeanwhile() (stop func()) {
	var keeper sync.WaitGroup
	stopped := make(chan struct{})
	keeper.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(touchEvery):
				_ = s.keepOpen() // the next read fails too
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		keeper.Wait()
	})
}

// saveWith passes write to save, which may take long to call it, as when a bucket is slow to accept an upload.
func (s *backupSnapshot) saveWith(save func(write func(io.Writer) error) error) error {
	stop := s.keepOpenMeanwhile()
	defer stop()
	return save(func(w io.Writer) error {
		stop()
		return s.write(w)
	})
}
