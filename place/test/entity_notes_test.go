// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

type listNotes struct{}

func (listNotes) Call(c *cart, _ *banyan.Self) ([]int, error) { return c.Notes, nil }

func init() { banyan.RegisterCall[listNotes]("list notes") }

// TestNotesFollowTheirEntity: shards move again and again, also twice within milliseconds, while notes from all nodes
// are on their way. Each is handled, once, and in the order in which its sender has sent it.
func TestNotesFollowTheirEntity(t *testing.T) {
	needs.Time(t)
	seeds := uint64(1)
	if needs.All() {
		seeds = 4
	}
	for seed := uint64(1); seed <= seeds; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(2))
			withShop(t, 3, func(s *shop) { notesFollow(t, s, carts, seed) }, carts)
		})
	}
}

func notesFollow(t *testing.T, s *shop, carts *place.Kind[*cart], seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	for i, a := range three {
		s.Sim.Delay(a, three[(i+1)%3], time.Millisecond, 30*time.Millisecond)
	}
	var over atomic.Bool
	var work sync.WaitGroup
	var sent [6]int
	for i := range sent {
		work.Go(func() {
			for ; !over.Load(); sent[i]++ {
				m := note{N: sent[i]}
				if sent[i]%20 == 0 {
					m.Pause = 50 * time.Millisecond // then some wait
				}
				if err := banyan.Cast(s.ctx(three[i%3]), carts.Of(fmt.Sprint("user-", i)), m); err != nil {
					t.Error(err)
				}
				pass(time.Duration(i) * time.Millisecond)
			}
		})
	}
	for range 6 {
		for shard := range 2 {
			for range 1 + random.IntN(3) {
				ctx, cancel := context.WithTimeout(s.ctx("n0@sim"), time.Duration(1+random.IntN(150))*time.Millisecond)
				_ = carts.Move(ctx, shard, banyan.Atom(three[random.IntN(3)])) // it goes on when nobody waits for it
				cancel()
			}
		}
		pass(time.Duration(random.IntN(400)) * time.Millisecond)
	}
	over.Store(true)
	work.Wait()
	pass(10 * time.Second)
	for i, n := range sent {
		got, err := banyan.Call(s.ctx("n0@sim"), carts.Of(fmt.Sprint("user-", i)), listNotes{}, banyan.Timeout(20*time.Second))
		if err != nil {
			t.Errorf("user-%d: %v", i, err)
		}
		want := make([]int, n)
		for j := range want {
			want[j] = j
		}
		if slices.Equal(got, want) {
			continue
		}
		missing := slices.DeleteFunc(slices.Clone(want), func(j int) bool { return slices.Contains(got, j) })
		sorted := slices.Sorted(slices.Values(got))
		t.Errorf("seed %d, user-%d: of %d notes there are %d, of those %d different ones; missing are %v; in order: %v", seed, i, n, len(got),
			len(slices.Compact(sorted)), missing, slices.IsSorted(got))
	}
}
