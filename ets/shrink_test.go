// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

const manyRows = 30_000

// wantSmall checks that the blocks, and the directory of a hashed table, are in proportion to the rows.
func wantSmall[V anything](t *testing.T, what string, c *core[int, V]) {
	t.Helper()
	audit(t, c)
	st := c.describe(&info{})
	most := 2 + 2*st.Rows/treeFew
	if d, ok := c.dir.(*hashDir[int, V]); ok {
		most += 1 << hashDepth
		if n := len(d.index.Load().blocks); n > most {
			t.Errorf("%s: the directory has %d entries for %d rows", what, n, st.Rows)
		}
	}
	if st.Blocks > most {
		t.Errorf("%s: %d blocks for %d rows", what, st.Blocks, st.Rows)
	}
}

func TestQueueStaysSmall(t *testing.T) {
	const window = 300
	forward, backward, evicting := newInts(t), newInts(t), newInts(t, Cap(window), Evict())
	for i := range manyRows {
		_ = forward.Insert(i, i)
		_, _ = forward.Delete(i - window)
		_ = backward.Insert(-i, i)
		_, _, _ = backward.Take(window - i)
		_ = evicting.Insert(i, i)
	}
	wantSmall(t, "forward", forward.core)
	wantSmall(t, "backward", backward.core)
	wantSmall(t, "evicting", evicting.core)
}

func TestEmptiedTableIsSmall(t *testing.T) {
	for name, empty := range map[string]func(Table[int, int]){
		"random deletes": func(s Table[int, int]) {
			for _, k := range rand.New(rand.NewPCG(1, 2)).Perm(manyRows) {
				_, _ = s.Delete(k)
			}
		},
		"DeleteWhere": func(s Table[int, int]) { _, _ = s.DeleteWhere(func(int, int) bool { return true }) },
		"expiry": func(s Table[int, int]) {
			for k := range manyRows {
				_, _ = s.Expire(k, time.Second)
			}
			elapse(2 * time.Second)
		},
		"deletes while a snapshot collects": func(s Table[int, int]) {
			s.core.structure.Lock()
			for k := range manyRows {
				_, _ = s.Delete(k)
			}
			s.core.structure.Unlock()
			elapse(2 * time.Second)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			for _, s := range []Table[int, int]{newSet[int, int](t).Table, newInts(t).Table} {
				for round := range 2 { // it grows again
					for k := range manyRows {
						_ = s.Insert(k, round)
					}
					audit(t, s.core)
					empty(s)
					if s.Len() != 0 {
						t.Fatalf("%s: %d rows are left", name, s.Len())
					}
					wantSmall(t, name, s.core)
				}
			}
		})
	}
}

func TestExpiredBagIsSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bag := must[*Bag[int, int]](t)(NewBag[int, int](startNode(t), "", TTL(time.Second)))
		for k := range manyRows {
			_, _ = bag.Insert(k, k)
		}
		elapse(2 * time.Second)
		wantSmall(t, "bag", bag.r.core)
	})
}
