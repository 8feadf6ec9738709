// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// In a rolling update shards go to updated nodes, and are shared out when all are: with three nodes of eight shards
// each, those of the first node move twice, the others once, and the last node gets its part at the end.
func TestRollingUpdateMovesEntitiesOnce(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		carts := place.Entities("cart", newCart, place.Saved(), place.Shards(24))
		s := openIn(t, folder(t), carts)
		const keys = 48
		at, moves := map[string]string{}, 0
		look := func(items int) {
			for i := range keys {
				key := fmt.Sprint("user-", i)
				f := s.add("n1@sim", carts, key, 0)
				if at[key] != "" && at[key] != string(f.Where) {
					moves++
				}
				at[key] = string(f.Where)
				if f.Items != items {
					t.Fatalf("%+v", f)
				}
			}
		}
		for i := range keys {
			s.add("n1@sim", carts, fmt.Sprint("user-", i), 1)
		}
		look(1)
		s.version = "2"
		for _, n := range []string{"n2@sim", "n3@sim", "n1@sim"} {
			if err := s.members[n].Quiesce(t.Context()); err != nil {
				t.Fatal(err)
			}
			if n != "n1@sim" {
				look(1)
			}
			s.sim.Kill(n)
			s.close(n)
			pass(3 * time.Second)
			s.sim.Restart(n)
			s.start(n, carts)
			pass(20 * time.Second)
			look(1)
		}
		pass(20 * time.Second)
		look(1)
		if most := keys * 2; moves >= most {
			t.Errorf("%d entities have moved %d times", keys, moves)
		}
		t.Logf("%d entities have moved %d times", keys, moves)
		on := map[string]int{}
		for _, n := range at {
			on[n]++
		}
		if len(on) != 3 {
			t.Errorf("they are on %v", on)
		}
	})
}

// folder returns a directory for databases that outlive their nodes. It is in memory if possible, which is faster.
func folder(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "place")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
