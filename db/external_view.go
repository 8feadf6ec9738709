// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
)

// marksTable is where an external engine has the marks of tables, by their numbers.
const marksTable = firstTable - 1

func externalKey(key []byte) external.Key {
	if _, table, ok := txn.CutMark(key); ok {
		return external.Key{Table: marksTable, Bytes: binary.BigEndian.AppendUint32(nil, table)}
	}
	table, _ := txn.TableOf(key)
	return external.Key{Table: table, Slot: binary.BigEndian.Uint16(key[1:]), Bytes: key[txn.PrefixLen:]}
}

func externalRange(s txn.Scan) external.Range {
	from := externalKey(s.From)
	r := external.Range{Table: from.Table, From: from.Bytes, Slot: from.Slot, Spread: s.More > 0}
	if _, isRow := txn.TableOf(s.To); isRow { // otherwise it is the end of the table
		r.To = s.To[txn.PrefixLen:]
	}
	return r
}

// serverView reads for one transaction. A View reads a snapshot. An Update reads the newest rows without holding a
// connection, and its commit checks them.
type serverView struct {
	s        *server
	snapshot external.Snapshot // nil for an Update
	broken   bool              // the snapshot has failed
	paged    []external.Row    // what the pages of an Update had, without values

	prefetched map[rangeID]external.Page
}

func (s *server) open(tx *Tx) (view, error) {
	v := &serverView{s: s}
	if !tx.readOnly || tx.stale {
		return v, nil
	}
	purpose := external.ForView
	if tx.long {
		purpose = external.ForBackup
	} else if tx.ctx.Value(loadingNames{}) != nil {
		purpose = external.ForLease
	}
	return v, s.retry(tx.ctx, func(ctx context.Context) (err error) {
		v.snapshot, err = s.engine.Snapshot(ctx, purpose)
		return err
	})
}

func (v *serverView) at() uint64   { return 0 }
func (v *serverView) level() uint8 { return 0 }

func (v *serverView) writers(context.Context, *txn.Entry) ([]txn.Holder, error) { return nil, nil }

func (v *serverView) close() {
	if v.snapshot != nil {
		v.snapshot.Close()
	}
}

func (v *serverView) read(ctx context.Context, f func(context.Context, external.Reader) error) error {
	if v.snapshot == nil {
		return v.s.retry(ctx, func(ctx context.Context) error { return f(ctx, v.s.engine) })
	}
	bound, cancel := context.WithTimeout(ctx, attemptTime)
	defer cancel()
	if err := f(bound, v.snapshot); err != nil {
		return v.failed(ctx, err)
	}
	return nil
}

// failed returns the error for a read of the snapshot that has failed.
func (v *serverView) failed(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	v.broken = true
	if errors.Is(err, external.ErrRefused) || ctx.Err() != nil {
		return v.s.failure(err)
	}
	return fmt.Errorf("%w: %w", errViewOver, v.s.failure(err))
}

func (v *serverView) get(ctx context.Context, key []byte) (r row, err error) {
	if page, ok := v.prefetched[idOfKey(externalKey(key))]; ok {
		if len(page.Rows) == 0 {
			return row{key: key}, nil
		}
		return row{key: key, value: page.Rows[0].Value, version: page.Rows[0].Version}, nil
	}
	err = v.read(ctx, func(ctx context.Context, from external.Reader) error {
		stored, err := from.Get(ctx, externalKey(key))
		r = row{key: key, value: stored.Value, version: stored.Version}
		return err
	})
	return r, err
}

// page returns the rows of all slots as one run, because the engine orders them without their slots.
func (v *serverView) page(ctx context.Context, s txn.Scan, backward bool, most int) ([]run, error) {
	within := externalRange(s)
	page, ok := v.prefetched[idOfRange(within)]
	if !ok || backward {
		err := v.read(ctx, func(ctx context.Context, from external.Reader) (err error) {
			page.Rows, page.More, err = from.Scan(ctx, within, backward, most, pageBytes)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	r := run{more: page.More}
	for _, stored := range page.Rows {
		key := append(txn.Prefix(stored.Slot, stored.Table), stored.Bytes...)
		r.rows = append(r.rows, row{key: key, value: stored.Value, version: stored.Version})
		if v.snapshot == nil {
			v.paged = append(v.paged, external.Row{Key: stored.Key, Version: stored.Version})
		}
	}
	return []run{r}, nil
}

// checks adds what the transaction has read to a commit. A range is unchanged if the rows that were seen in it are, and
// it has no others.
func (p *part) checks(c *external.Commit) {
	for key, version := range p.reads {
		c.Reads = append(c.Reads, external.Row{Key: externalKey([]byte(key)), Version: version})
	}
	if len(p.scans) == 0 {
		return
	}
	paged := p.view.(*serverView).paged
	sortRows(paged)
	covered := make([]bool, len(paged))
	for _, s := range p.scans {
		r := externalRange(s)
		for i := searchRows(paged, r.Table, r.From); i < len(paged); i++ {
			if paged[i].Table != r.Table || r.To != nil && bytes.Compare(paged[i].Bytes, r.To) >= 0 {
				break
			}
			if !covered[i] {
				covered[i], c.Reads = true, append(c.Reads, paged[i])
			}
		}
		c.Counts = append(c.Counts, external.Count{Range: r, Rows: int(s.Rows)})
	}
}

func compareRow(r external.Row, table uint32, key []byte) int {
	return cmp.Or(cmp.Compare(r.Table, table), bytes.Compare(r.Bytes, key))
}

func sortRows(rows []external.Row) {
	slices.SortFunc(rows, func(a, b external.Row) int { return compareRow(a, b.Table, b.Bytes) })
}

func searchRows(rows []external.Row, table uint32, key []byte) int {
	return sort.Search(len(rows), func(i int) bool { return compareRow(rows[i], table, key) >= 0 })
}

// dirty reads one row outside a transaction. It is the newest.
func (s *server) dirty(ctx context.Context, key []byte) (row, error) {
	if !s.db.users.enter() {
		return row{}, ErrClosed
	}
	defer s.db.users.leave()
	ctx, cancel := s.db.limit(ctx)
	defer cancel()
	return (&serverView{s: s}).get(ctx, key)
}
