// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestAllComeBackUnderOtherNames: three nodes are closed, and their folders are served by nodes of other names, as
// when all pods of a set get new addresses. They come one after the other.
func TestAllComeBackUnderOtherNames(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 6, Options{Expect: sims([]string{"n1@sim", "n2@sim", "n3@sim"})})
		old, now := p.names[:3], p.names[3:]
		p.start(old...)
		// Start has waited for the copies.
		for _, g := range groups() {
			if st, ok := databaseOf(p.dbs[old[0]]).host().Status(g); !ok || len(st.Conf.Raft.GetVoters()) != 3 {
				t.Errorf("group %d has %d voters when the database has started", g, len(st.Conf.Raft.GetVoters()))
			}
		}
		counts := partitioned[string, int](t, p.dbs[old[0]], "counts")
		update(t, p.dbs[old[0]], func(tx *Tx) error { return counts.Put(tx, "a", 7) })
		for _, name := range old {
			if err := p.dbs[name].Close(); err != nil {
				t.Error(err)
			}
			delete(p.dbs, name)
		}
		var starting sync.WaitGroup
		dbs := make([]*DB, 3)
		for i, name := range now {
			starting.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				var err error
				dbs[i], err = start(ctx, p.sim.Node(name), p.fs[old[i]], Options{Dir: "db", Expect: sims(now)})
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
			time.Sleep(2 * time.Second) //lint:sleep virtual time
		}
		starting.Wait()
		for i, d := range dbs {
			if d == nil {
				t.FailNow()
			}
			p.dbs[now[i]] = d
		}
		d := p.dbs[now[2]]
		counts = partitioned[string, int](t, d, "counts")
		if err := d.View(t.Context(), func(tx *Tx) error {
			n, err := counts.Get(tx, "a")
			if n != 7 {
				t.Errorf("%d, want 7", n)
			}
			return err
		}); err != nil {
			t.Error(err)
		}
		if v := databaseOf(d).version(); v != newestVersion {
			t.Errorf("a new database of three nodes has version %d", v)
		}
	})
}
