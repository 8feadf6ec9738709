// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// In a rolling update shards go to updated nodes, and are shared out when all are: with three nodes of eight shards
// each, those of the first node move twice, the others once, and the last node gets its part at the end.
func TestRollingUpdateMovesEntitiesOnce(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(24))
	withShop(t, 3, func(s *shop) {
		const keys = 48
		at, moves := map[string]string{}, 0
		look := func(items int) {
			for i := range keys {
				key := fmt.Sprint("user-", i)
				f := s.add("n0@sim", carts, key, 0)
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
			s.add("n0@sim", carts, fmt.Sprint("user-", i), 1)
		}
		look(1)
		version2 := place.Bundle(carts) // other declarations make another version
		for _, n := range []string{"n1@sim", "n2@sim", "n0@sim"} {
			if err := s.node(n).Cluster.Quiesce(s.ctx(n)); err != nil {
				t.Fatal(err)
			}
			if n != "n0@sim" {
				look(1)
			}
			s.Kill(s.number(n))
			must(t, s.Update(s.number(n), version2))
			pass(15 * time.Second)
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
	}, carts)
}
