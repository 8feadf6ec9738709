// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// TestEntitySchedules: whatever happens to nodes, links and shards, an answer of an entity with Saved follows from
// those before it. A call that has failed may have been handled, or may be yet.
func TestEntitySchedules(t *testing.T) {
	needs.Time(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(*schedules); seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { entitySchedule(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func entitySchedule(t *testing.T, random *rand.Rand) {
	store := newCabinet()
	var slow atomic.Int64 // how long a save takes, at most
	store.onSave(func(name string, _ place.State) error {
		if most := slow.Load(); most > 0 {
			pass(time.Duration(len(name)) * time.Duration(most) / 10)
		}
		return nil
	})
	carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(6))
	s := open(t, carts)
	var over atomic.Bool
	var work sync.WaitGroup
	var answers, failures atomic.Int64
	for i := range 18 {
		work.Go(func() {
			key, sum, maybe := fmt.Sprint("user-", i), 0, 0
			ctx := s.sim.Node(three[i%3]).Context(t.Context())
			for n := 0; !over.Load(); n++ {
				more := n % 2 // every other call only looks
				f, err := banyan.Call(ctx, carts.Of(key), addItems{more}, banyan.Timeout(2*time.Second))
				if err != nil {
					if failures.Add(1); !errors.Is(err, banyan.ErrNotDelivered) {
						maybe += more
					}
					pass(5 * time.Millisecond)
					continue
				}
				answers.Add(1)
				late := f.Items - sum - more
				if late < 0 || late > maybe {
					t.Errorf("%s: %d on %s, after %d, %d more, and %d that may have been", key, f.Items, f.Where, sum, more, maybe)
					return
				}
				sum, maybe = f.Items, maybe-late
				pass(5 * time.Millisecond)
			}
		})
	}
	for range 8 {
		name, long := three[random.IntN(3)], time.Duration(random.IntN(4000))*time.Millisecond
		shard, kind := random.IntN(6), random.IntN(5)
		t.Logf("%v: trouble %d with %s, shard %d, for %v", time.Now().Format("05.000"), kind, name, shard, long)
		ctx, cancel := context.WithTimeout(s.sim.Node(name).Context(t.Context()), time.Second)
		switch kind {
		case 0: // its lease ends, perhaps
			s.sim.Isolate(name)
			pass(long)
			s.sim.HealAll()
		case 1: // the same, while its shards leave it
			work.Go(func() { _ = s.members[name].Quiesce(ctx) }) // it may take longer
			pass(long / 200)
			s.sim.Isolate(name)
			pass(long)
			s.sim.HealAll()
			pass(time.Second)
			if err := s.members[name].Undrain(t.Context()); err != nil {
				t.Error(err)
			}
		case 2:
			_ = carts.Move(ctx, shard, banyan.Atom(name)) // it may be there
			pass(long / 1000)
			_ = carts.Move(ctx, shard, banyan.Atom(three[random.IntN(3)]))
		case 3: // a shard is killed while entities are being saved
			slow.Store(int64(long / 20))
			pass(200 * time.Millisecond)
			for _, n := range three {
				if pid, ok := s.sim.Node(n).Whereis(banyan.Atom(fmt.Sprint("place/cart/shard/", shard))); ok {
					_ = banyan.SendExit(s.sim.Node(n).Context(t.Context()), pid, banyan.ErrKill) // it may be gone
				}
			}
			pass(300 * time.Millisecond)
			slow.Store(0)
		case 4:
			s.sim.Delay(name, three[random.IntN(3)], 0, long/50)
		}
		cancel()
		pass(time.Duration(random.IntN(1500)) * time.Millisecond)
	}
	over.Store(true)
	work.Wait()
	t.Logf("%d answers, %d failures", answers.Load(), failures.Load())
	if answers.Load() < 1000 {
		t.Error("there are hardly any answers")
	}
}

// TestShardKilledWhileItsEntitySaves: what an entity was saving when its shard was killed has ended before the
// next one reads its state. Both have one token, so the store does not tell them apart.
func TestShardKilledWhileItsEntitySaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newCabinet()
		carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(1))
		s := open(t, carts)
		node := s.sim.Node(string(s.add("n1@sim", carts, "a", 1).Where))
		var slow atomic.Bool
		slow.Store(true)
		store.onSave(func(string, place.State) error {
			if slow.Swap(false) {
				pass(3 * time.Second)
			}
			return nil
		})
		go func() { _, _ = banyan.Call(node.Context(t.Context()), carts.Of("a"), addItems{10}) }()
		pass(100 * time.Millisecond)
		pid, ok := node.Whereis("place/cart/shard/0")
		if !ok {
			t.Fatal("the shard is not there")
		}
		if err := banyan.SendExit(node.Context(t.Context()), pid, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Millisecond)
		next := s.add("n1@sim", carts, "a", 100)
		pass(5 * time.Second)
		if pid, ok = node.Whereis("place/cart:a"); !ok {
			t.Fatal("the entity is not there")
		}
		if err := banyan.SendExit(node.Context(t.Context()), pid, banyan.ErrKill); err != nil { // it reads what is stored
			t.Fatal(err)
		}
		pass(time.Second)
		if got := s.add("n1@sim", carts, "a", 0); got.Items != next.Items {
			t.Errorf("it has answered %d, and then has %d", next.Items, got.Items)
		}
	})
}
