// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/badrow"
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
// value. On PostgreSQL it polls once a second, and less often if the table is large.
//
// Follow waits while the database is unavailable. After the first call, a group that is unavailable delays only its own
// rows. Follow returns the error of fn or ctx, [ErrNoTable] if the table is dropped, [ErrClosed], or the error of a row
// that cannot be decoded, which names its key. A table that is converted counts as dropped, and the rows that a RAM
// table loses are reported as deleted.
func (t *Table[K, V]) Follow(ctx context.Context, fn func(changes []Change[K, V]) error) error {
	return t.core.follow(ctx, func(rows []fetched) error {
		changes, err := t.changesOf(ctx, rows)
		if err != nil {
			return err
		}
		return fn(changes)
	})
}

func (t *Table[K, V]) changesOf(ctx context.Context, rows []fetched) ([]Change[K, V], error) {
	changes := make([]Change[K, V], 0, len(rows))
	for _, r := range rows {
		changes = append(changes, Change[K, V]{Deleted: r.deleted})
		c := &changes[len(changes)-1]
		if _, err := t.core.key.cut(r.key[txn.PrefixLen:], reflect.ValueOf(&c.Key).Elem()); err != nil {
			return nil, tableError(t.core.name, err)
		}
		if r.deleted {
			continue
		}
		if err := t.core.decodeInto(r.value, &c.Value); err != nil {
			err = tableError(t.core.name, fmt.Errorf("row with key %.100s: %w", fmt.Sprint(c.Key), err))
			if !badrow.Skip(ctx, c.Key, err) {
				return nil, err
			}
			changes = changes[:len(changes)-1]
		}
	}
	return changes, nil
}

// follower is one call of Follow.
type follower struct {
	table  *untypedTable
	report func([]fetched) error
	begun  bool // report has been called
}

func (t *untypedTable) follow(ctx context.Context, report func([]fetched) error) error {
	f := &follower{table: t, report: report}
	if databaseOf(t.db).server != nil {
		return f.pollServer(ctx)
	}
	return f.followJournals(ctx)
}

// reportNews passes rows to the caller. Only the first call may have none.
func (f *follower) reportNews(rows []fetched) error {
	if f.begun && len(rows) == 0 {
		return nil
	}
	f.begun = true
	slices.SortFunc(rows, func(a, b fetched) int { return bytes.Compare(txn.Inner(a.key), txn.Inner(b.key)) })
	return f.report(rows)
}

// reportedRows has a hash of each row that the caller has, by stored key. Versions would not do: they repeat after a
// group has lost its rows.
type reportedRows map[string]uint64

var reportedSeed = maphash.MakeSeed()

func (known reportedRows) isNews(r fetched) bool {
	hash, reported := known[string(r.key)]
	if r.deleted {
		return reported
	}
	return !reported || hash != maphash.Bytes(reportedSeed, r.value)
}

// update records rows, and returns those that are news.
func (known reportedRows) update(rows []fetched) []fetched {
	rows = slices.DeleteFunc(rows, func(r fetched) bool { return !known.isNews(r) })
	for _, r := range rows {
		if r.deleted {
			delete(known, string(r.key))
		} else {
			known[string(r.key)] = maphash.Bytes(reportedSeed, r.value)
		}
	}
	return rows
}
