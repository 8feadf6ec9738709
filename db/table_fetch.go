// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"maps"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// fetchBatch is how many rows are read together.
const fetchBatch = 500

// fetched is the state of a row, under its stored key.
type fetched struct {
	key, value []byte
	deleted    bool
}

// Fetch reads many rows in few round trips, and returns the state of each, in the order of keys. It sees all that was
// committed before the call. It is not part of any transaction, so the rows may be of different moments.
func (t *Table[K, V]) Fetch(ctx context.Context, keys []K) ([]Change[K, V], error) {
	stored := make([][]byte, len(keys))
	for i, k := range keys {
		stored[i] = t.at(k)
	}
	rows, err := t.core.fetch(ctx, stored)
	if err != nil {
		return nil, err
	}
	return t.changesOf(ctx, rows)
}

// fetch reads each group in views of its own, which do not conflict with writers.
func (t *untypedTable) fetch(ctx context.Context, keys [][]byte) ([]fetched, error) {
	d := databaseOf(t.db)
	layout := d.layout.get()
	rows := make([]fetched, len(keys))
	byGroup := map[uint64][]*fetched{}
	for i, key := range keys {
		rows[i].key = key
		group := layout.GroupOf(key)
		byGroup[group] = append(byGroup[group], &rows[i])
	}
	parts := slices.Collect(maps.Values(byGroup))
	return rows, eachConcurrently(ctx, len(parts), func(ctx context.Context, i int) error {
		for batch := range slices.Chunk(parts[i], fetchBatch) {
			if err := d.view(ctx, func(tx *Tx) error { return t.fill(tx, batch) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// fill reads the rows whose keys are given, for a view.
func (t *untypedTable) fill(tx *Tx, rows []*fetched) error {
	err := internals{}.Prefetch(tx, t, func() (bounds [][2][]byte) {
		for _, r := range rows {
			bounds = append(bounds, [2][]byte{r.key[txn.PrefixLen:]})
		}
		return bounds
	})
	for err == nil && len(rows) > 0 {
		var n int
		n, err = t.fillFirst(tx, rows)
		rows = rows[n:]
	}
	return err
}

func (t *untypedTable) number() uint32 { return t.id }

// fillFirst reads as many of the first rows as one request can, and returns how many.
func (t *untypedTable) fillFirst(tx *Tx, rows []*fetched) (n int, err error) {
	if err := t.use(tx, rows[0].key); err != nil {
		return 0, err
	}
	p, err := tx.part(tx.layout().GroupOf(rows[0].key))
	if err != nil {
		return 0, err
	}
	far, isFar := p.view.(*farView)
	if !isFar {
		value, exists, err := tx.get(rows[0].key)
		rows[0].value, rows[0].deleted = value, !exists
		return 1, err
	}
	var keys [][]byte
	for _, r := range rows {
		if tx.layout().GroupOf(r.key) != p.group { // it has split
			break
		}
		keys = append(keys, r.key)
	}
	found, err := far.getMany(tx.ctx, keys)
	for i, r := range found {
		p.read(keys[i], r.Version)
		rows[i].value, rows[i].deleted = r.Value, r.Version == 0
	}
	return len(found), err
}
