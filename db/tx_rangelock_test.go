// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// A scan and a write into its range exclude each other while either is prepared. Otherwise both could commit, each on
// what it has read before the other.
func TestPreparedScanAndWriteExcludeEachOther(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	tb := table[int, int](t, d, "t")
	update(t, d, func(tx *Tx) error { return tb.Put(tx, 1, 1) })
	scan := func(tx *Tx) error {
		for _, err := range tb.All(tx, Range[int]{}) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	for name, write := range map[string]func(*Tx) error{
		"insert": func(tx *Tx) error { return tb.Put(tx, 2, 1) },
		"update": func(tx *Tx) error { return tb.Put(tx, 1, 2) },
		"add":    func(tx *Tx) error { return Add(tx, tb, 1, 1) },
		"delete": func(tx *Tx) error { return tb.Delete(tx, 1) },
	} {
		t.Run("scan, then "+name, func(t *testing.T) { wantBlocked(t, d, scan, write) })
		t.Run(name+", then scan", func(t *testing.T) { wantBlocked(t, d, write, scan) })
	}
}

// wantBlocked checks that second cannot commit while first is prepared. Both must use only one group.
func wantBlocked(t *testing.T, d *DB, first, second func(*Tx) error) {
	partOf := func(fn func(*Tx) error) twophase.Part {
		tx := &Tx{db: d, ctx: t.Context()}
		want(t, fn(tx), nil)
		tx.end()
		parts := tx.coordinated()
		if len(parts) != 1 {
			t.Fatalf("the transaction uses %d groups", len(parts))
		}
		return parts[0]
	}
	held, other := partOf(first), partOf(second)
	id := txn.Entry{Session: databaseOf(d).txns().Session, Start: 1, Record: held.Group + 1}
	id.Seq, id.Low = databaseOf(d).txns().Numbers.Begin()
	want(t, orPanic(databaseOf(d).txns().Prepare(t.Context(), held, id)).Verdict, txn.Prepared)

	out, _, err := databaseOf(d).txns().Commit(t.Context(), 2, []twophase.Part{other})
	if out.Verdict != txn.Blocked || err != nil {
		t.Errorf("got verdict %v and error %v, want Blocked", out.Verdict, err)
	}

	abort := &txn.Entry{Kind: txn.KindResolve, Session: id.Session, Seq: id.Seq}
	want(t, orPanic(databaseOf(d).txns().Propose(t.Context(), held.Shard, abort)).Verdict, txn.Closed)
}
