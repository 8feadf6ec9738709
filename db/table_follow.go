// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Change is the state of a row, as [Table.Follow] and [Table.Fetch] report it. If Deleted is set, the table has no row
// with that key, and Value is zero.
type Change[K, V any] = struct {
	Key     K
	Value   V
	Deleted bool
}

// Follow calls fn with all rows of the table, even if there are none, and from then on with the rows that any node
// writes or deletes. A copy to which fn applies each change becomes equal to the table. The changes of one call are in
// the order of their keys, and fn may keep them. A [DB.View] that begins during the call sees them, or later ones.
//
// Changes are merged while fn runs, so a row may skip states, but never returns to an earlier one. The rows of one
// transaction may arrive in several calls. If Follow falls too far behind, or the replica that it follows fails, it
// scans the table and reports the differences in the same way. For that it keeps each key in memory, with a hash of its
// value. On PostgreSQL it polls once a second.
//
// Follow waits while the database is unavailable. It returns the error of fn or ctx, [ErrNoTable] if the table is
// dropped, [ErrClosed], or the error of a row that cannot be decoded.
func (t *Table[K, V]) Follow(ctx context.Context, fn func(changes []Change[K, V]) error) error {
	return t.core.follow(ctx, func(rows []fetched) error {
		changes, err := t.changesOf(rows)
		if err != nil {
			return err
		}
		return fn(changes)
	})
}

func (t *Table[K, V]) changesOf(rows []fetched) ([]Change[K, V], error) {
	changes := make([]Change[K, V], len(rows))
	for i, r := range rows {
		c := &changes[i]
		c.Deleted = r.deleted
		if err := t.core.decodeFetched(r, &c.Key, &c.Value); err != nil {
			return nil, err
		}
	}
	return changes, nil
}

func (t *untypedTable) decodeFetched(r fetched, k, v typedPointer) error {
	if !r.deleted {
		return t.decodeRow(r.key, r.value, k, v)
	}
	if _, err := t.key.cut(r.key[txn.PrefixLen:], reflect.ValueOf(k).Elem()); err != nil {
		return tableError(t.name, err)
	}
	return nil
}

// follower is one call of Follow.
type follower struct {
	table *untypedTable
	seed  maphash.Seed
	// reported has a hash of each row that the caller has, by stored key. Versions would not do: they repeat after a
	// group has lost its rows.
	reported map[string]uint64
	report   func([]fetched) error
	begun    bool // report has been called
}

func (t *untypedTable) follow(ctx context.Context, report func([]fetched) error) error {
	f := &follower{table: t, seed: maphash.MakeSeed(), reported: map[string]uint64{}, report: report}
	d := databaseOf(t.db)
	if d.server != nil {
		return f.pollServer(ctx)
	}
	feed, releaseFeed := d.feeds.acquire(t)
	defer releaseFeed()
	pending, releaseBacklog := feed.newBacklog()
	defer releaseBacklog()
	for {
		taken, err := feed.take(ctx, pending)
		if err != nil {
			return err
		}
		err = f.step(ctx, func(ctx context.Context) ([]fetched, error) {
			if taken.scan {
				return f.scan(ctx)
			}
			var keys [][]byte
			for key := range taken.keys {
				keys = append(keys, []byte(key))
			}
			return t.fetch(ctx, keys)
		})
		if err != nil {
			return err
		}
	}
}

// step calls read until it succeeds, and reports those of its rows that are news.
func (f *follower) step(ctx context.Context, read func(context.Context) ([]fetched, error)) error {
	d := databaseOf(f.table.db)
	timeout := patience
	for failures := 0; ; failures++ {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		rows, err := read(attempt)
		expired := attempt.Err() != nil
		cancel()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			return f.reportNews(rows)
		case expired: // the table may be large
			timeout = min(2*timeout, time.Hour)
		case !isOutage(err):
			return err
		}
		if err := d.rest(ctx, journalBackoff(failures)); err != nil {
			return err
		}
	}
}

// isOutage reports whether a read that has failed may succeed later.
func isOutage(err error) bool {
	if errors.Is(err, ErrDead) {
		return !errors.Is(err, ErrDamaged)
	}
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrConflict)
}

func (f *follower) isNews(r fetched) bool {
	hash, reported := f.reported[string(r.key)]
	if r.deleted {
		return reported
	}
	return !reported || hash != maphash.Bytes(f.seed, r.value)
}

func (f *follower) reportNews(rows []fetched) error {
	rows = slices.DeleteFunc(rows, func(r fetched) bool { return !f.isNews(r) })
	if f.begun && len(rows) == 0 {
		return nil
	}
	f.begun = true
	for _, r := range rows {
		if r.deleted {
			delete(f.reported, string(r.key))
		} else {
			f.reported[string(r.key)] = maphash.Bytes(f.seed, r.value)
		}
	}
	slices.SortFunc(rows, func(a, b fetched) int { return bytes.Compare(txn.Inner(a.key), txn.Inner(b.key)) })
	return f.report(rows)
}

// scan returns the rows that differ from the reported ones. It reads one group at a time: a view of several would
// hold up their writers, and the journals have whatever changes meanwhile.
func (f *follower) scan(ctx context.Context) (rows []fetched, _ error) {
	t, d := f.table, databaseOf(f.table.db)
	d.feeds.scans.Add(1)
	missing := maps.Clone(f.reported)
	layout := d.layout.get()
	for _, group := range t.groups(layout) {
		var seen []string
		var news []fetched
		err := d.view(ctx, func(tx *Tx) error {
			seen, news = nil, nil
			tx.only = func(g uint64) bool { // it may have split since
				first, _ := tx.layout().Slots(g)
				return layout.GroupOfSlot(first) == group
			}
			return t.scan(tx, bounds{}, false, func(r row) bool {
				seen = append(seen, string(r.key))
				if f.isNews(fetched{key: r.key, value: r.value}) {
					news = append(news, fetched{key: bytes.Clone(r.key), value: bytes.Clone(r.value)})
				}
				return true
			})
		})
		if err != nil {
			return nil, err
		}
		for _, key := range seen {
			delete(missing, key)
		}
		rows = append(rows, news...)
	}
	for key := range missing {
		rows = append(rows, fetched{key: []byte(key), deleted: true})
	}
	return rows, nil
}
