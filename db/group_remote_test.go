// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// slowReader stands still between Confirm and the view, until the replica here counts as one to read again.
type slowReader struct{ *spread }

func (s slowReader) Confirm(ctx context.Context) (here bool, err error) {
	here, err = s.spread.Confirm(ctx)
	s.behind.Store(0)
	return here, err
}

// TestViewBehindAReplica: a node whose replica does not keep up reads what was acknowledged, also when the replica is
// taken for a good one again in the middle of it.
func TestViewBehindAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.until(time.Minute, "three voters everywhere", p.settled("3+0", "3+0"))
		tabs := map[string]*Table[int, int]{}
		lead, other := "", ""
		for _, n := range p.names {
			tabs[n] = table[int, int](t, p.dbs[n], "rows")
			if st, _ := databaseOf(p.dbs[n]).host().Status(txn.GroupOf(tabs[n].at(1))); st.Leading {
				lead = n
			} else {
				other = n
			}
		}
		group := txn.GroupOf(tabs[lead].at(1))
		read := func(want int) {
			t.Helper()
			got := 0
			err := p.dbs[other].View(t.Context(), func(tx *Tx) (err error) { got, err = tabs[other].Get(tx, 1); return err })
			if err != nil || got != want {
				t.Errorf("a view reads %d, %v; want %d", got, err, want)
			}
		}
		put := func(v int) { update(t, p.dbs[lead], func(tx *Tx) error { return tabs[lead].Put(tx, 1, v) }) }
		put(1)
		read(1)
		goOn := make(chan struct{})
		defer close(goOn)
		databaseOf(p.dbs[other]).host().Do(func(*host.Core) { <-goOn }) // the replica here falls behind
		put(2)
		read(2)
		databaseOf(p.dbs[other]).shards[group] = slowReader{databaseOf(p.dbs[other]).shards[group].(*spread)}
		read(2)
	})
}
