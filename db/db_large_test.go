// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// largeRows make a batch of more than half a memtable, which pebble empties when it commits.
const largeRows = 100_000

func countNotices(t *testing.T, node *banyan.Node, table *Table[int, int]) *atomic.Int64 {
	var notices atomic.Int64
	_, err := banyan.Go(node, func(self *banyan.Self) error {
		table.Subscribe(self)
		for {
			if _, err := banyan.ReceiveOf[Changed](self, self); err != nil {
				return nil
			}
			notices.Add(1)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return &notices
}

func TestReadersSeeLargeCommits(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		tables, notices := map[string]*Table[int, int]{}, map[string]*atomic.Int64{}
		for name, d := range o.dbs {
			table, err := NewTable[int, int](t.Context(), d, "prices", Stored(DiskRAM))
			if err != nil {
				t.Fatal(err)
			}
			tables[name], notices[name] = table, countNotices(t, o.sim.Node(name), table)
		}
		group, late := tables["n1@sim"].GroupOf(0), databaseOf(o.dbs["n3@sim"])
		for i, bySnapshot := range []bool{false, true} {
			price := i + 1
			o.sim.Isolate("n3@sim")
			o.until(5*time.Minute, "no connection buffers the commit", func() bool { return len(o.sim.Node("n3@sim").Nodes()) == 0 })
			for _, n := range notices {
				n.Store(0)
			}
			update(t, o.dbs["n1@sim"], func(tx *Tx) (err error) {
				for product := 0; product < largeRows && err == nil; product++ {
					err = tables["n1@sim"].Put(tx, product, price)
				}
				return err
			})
			synctest.Sleep(time.Second)
			for _, name := range o.names[:2] {
				if !bySnapshot {
					break
				}
				if err := databaseOf(o.dbs[name]).host().Truncate(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			before, _ := late.host().Status(group)
			o.sim.HealAll()
			o.sim.Connect()
			synctest.Sleep(20 * time.Second)
			if after, _ := late.host().Status(group); (after.Start.Index > before.Last.Index) != bySnapshot {
				t.Fatalf("by snapshot: %v, but the log that ended at %v starts at %v", bySnapshot, before.Last, after.Start)
			}
			for name, table := range tables {
				for _, product := range []int{0, largeRows / 2, largeRows - 1} {
					if got, _, err := table.Dirty(t.Context(), product); got != price {
						t.Errorf("by snapshot: %v: %s reads %d, want %d: %v", bySnapshot, name, got, price, err)
					}
				}
				if notices[name].Load() == 0 {
					t.Errorf("by snapshot: %v: %s got no notice", bySnapshot, name)
				}
			}
		}
	})
}

func TestIncrementHasLargeCommit(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		d := newOutageTest(t, 1).dbs["n1@sim"]
		c := &chainTest{party: &party{t: t}, d: d, chain: internals{}.NewBackupChain(d), dir: t.TempDir()}
		table, err := NewTable[int, int](t.Context(), d, "prices")
		c.check(err)
		for price, rows := range []int{1, 1, largeRows} {
			update(t, d, func(tx *Tx) (err error) {
				for product := 0; product < rows && err == nil; product++ {
					err = table.Put(tx, product, price)
				}
				return err
			})
			var full bytes.Buffer
			c.check(d.Backup(t.Context(), &full))
			if !bytes.Equal(c.next(0), full.Bytes()) {
				t.Fatalf("after a commit of %d rows, the chain differs from a full backup", rows)
			}
		}
	})
}
