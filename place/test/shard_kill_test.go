// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// TestShardKilledWhileItsEntitySaves: what an entity was saving when its shard was killed has ended before the
// next one reads its state. Both have one token, so the store does not tell them apart.
func TestShardKilledWhileItsEntitySaves(t *testing.T) {
	store := newCabinet()
	carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		node := s.Sim.Node(string(s.add("n0@sim", carts, "a", 1).Where))
		ctx := s.ctx(string(node.Name()))
		var slow atomic.Bool
		slow.Store(true)
		store.onSave(func(string, place.State) error {
			if slow.Swap(false) {
				pass(3 * time.Second)
			}
			return nil
		})
		go func() { _, _ = banyan.Call(ctx, carts.Of("a"), addItems{10}) }()
		pass(100 * time.Millisecond)
		pid, ok := node.Whereis("place/cart/shard/0")
		if !ok {
			t.Fatal("the shard is not there")
		}
		if err := banyan.SendExit(ctx, pid, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Millisecond)
		next := s.add("n0@sim", carts, "a", 100)
		pass(5 * time.Second)
		pid, ok = node.Whereis("place/cart:a")
		if !ok {
			t.Fatal("the entity is not there")
		}
		if err := banyan.SendExit(ctx, pid, banyan.ErrKill); err != nil { // it reads what is stored
			t.Fatal(err)
		}
		pass(time.Second)
		if got := s.add("n0@sim", carts, "a", 0); got.Items != next.Items {
			t.Errorf("it has answered %d, and then has %d", next.Items, got.Items)
		}
	}, carts)
}
