// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// TestOriginalGoesOnAfterItsCopy: a process on a copy of a node's folder ends what the node had under way, as each
// start does. The original writes again without a start of its own, in one group and in several.
func TestOriginalGoesOnAfterItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d, other := p.dbs[p.names[1]], p.dbs[p.names[0]]
		one, many := table[int, int](t, d, "one"), partitioned[int, int](t, d, "many", Partitioned())
		put := func(k int) error {
			return d.Update(t.Context(), func(tx *Tx) error {
				return errors.Join(many.Put(tx, k, k), many.Put(tx, k+1, k), many.Put(tx, k+2, k))
			})
		}
		update(t, d, func(tx *Tx) error { return one.Put(tx, 1, 1) })
		if err := put(1); err != nil {
			t.Fatal(err)
		}
		for i, write := range []func() error{
			func() error { return d.Update(t.Context(), func(tx *Tx) error { return one.Put(tx, 2, 2) }) },
			func() error { return put(4) },
		} {
			old := databaseOf(d).txns().Session
			if err := databaseOf(other).txns().EndSessions(t.Context(), groups(), func(s txn.Session) bool { return s == old }, true); err != nil {
				t.Fatal(err)
			}
			if err := write(); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
			if databaseOf(d).txns().Session == old {
				t.Errorf("write %d went through in a session that was ended", i)
			}
			if done, err := d.Outcome(t.Context(), TxID{session: old, group: txn.MetaGroup}); done || !errors.Is(err, ErrUnknown) {
				t.Errorf("how a transaction of the old session ended: %t, %v", done, err)
			}
		}
		if n := len(rows(t, other, table[int, int](t, other, "one"), Range[int]{}, false)); n != 2 {
			t.Errorf("another node sees %d rows", n)
		}
	})
}

// TestEndedSessionOfOneProcess: a database without other nodes goes on likewise.
func TestEndedSessionOfOneProcess(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	tab := table[int, int](t, d, "rows")
	old := databaseOf(d).txns().Session
	if err := databaseOf(d).txns().EndSessions(t.Context(), groups(), func(s txn.Session) bool { return s == old }, true); err != nil {
		t.Fatal(err)
	}
	update(t, d, func(tx *Tx) error { return tab.Put(tx, 1, 1) })
	if databaseOf(d).txns().Session == old {
		t.Error("it went through in a session that was ended")
	}
}
