// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

func TestOnlyUnsavedAndChildrenForget(t *testing.T) {
	kind := place.Entities("kind", newPurse, place.Shards(1))
	single := place.Singleton("single", newPurse)
	cache := place.Entities("cache", newPurse, place.Unsaved(), place.Shards(1))
	poller := place.Singleton("poller", newPurse, place.Unsaved())
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("child", newPurse)))
	want := map[banyan.Dest[*purse]]int{
		kind.Of("ann"): 5, single: 5,
		cache.Of("ann"): 0, poller: 0, place.To[*purse](tree, "child"): 0,
	}
	declined := do(func(p *purse, _ *banyan.Self) error {
		p.Cents += 100
		return errors.New("declined")
	})
	withShop(t, 1, func(s *shop) {
		for to := range want {
			s.must(to, addCents(5))
			_, err := s.try(to, declined)
			expectError(t, err, "declined")
		}
		must(t, s.Restart(0))
		for to, cents := range want {
			if got := s.must(to, peek).Cents; got != cents {
				t.Errorf("%v has %d cents after a restart, want %d", to, got, cents)
			}
		}
	}, kind, single, cache, poller, tree)
}

func TestDefaultNamesUnsavedAsRemedy(t *testing.T) {
	newCount := func(context.Context, *banyan.Self) (int, error) { return 0, nil }
	withShop(t, 1, func(s *shop) {
		expectError(t, s.Update(0, place.Singleton("count", newCount)), "not a pointer", "place.Unsaved()")
		must(t, s.Update(0, place.Singleton("count", newCount, place.Unsaved())))
	})
}

// In a rolling update, some nodes may still run a kind unsaved. Each holder follows its own declaration.
func TestKindGainsAndLosesUnsavedInRollingUpdate(t *testing.T) {
	before := place.Entities("purse", newPurse, place.Unsaved(), place.Shards(1))
	after := place.Entities("purse", newPurse, place.Shards(1))
	withShop(t, 3, func(s *shop) {
		// add calls through node 0, and then through the updated node 1.
		add := func(want int) {
			t.Helper()
			s.must(before.Of("ann"), addCents(1))
			v, err := banyan.Call(s.On(1), after.Of("ann"), addCents(1))
			if err != nil || v.Cents != want {
				t.Fatalf("got %d cents and %v, want %d", v.Cents, err, want)
			}
		}
		s.Move(before, "ann", 0)
		must(t, s.Update(1, after))
		s.Move(before, "ann", 0)
		add(2)
		add(4)
		s.Move(after, "ann", 1)
		add(2) // nothing was stored
		add(4)
		add(6)
		s.Move(before, "ann", 2)
		add(2) // this node neither reads nor changes what is stored
		s.Move(after, "ann", 1)
		add(8)

		must(t, s.Update(1, before)) // a rollback
		if v := s.must(before.Of("ann"), addCents(1)); v.Cents != 1 {
			t.Errorf("%d cents after the rollback, want 1", v.Cents)
		}
		for node := range 3 {
			must(t, s.Update(node, after))
		}
		if v := s.must(after.Of("ann"), peek); v.Cents != 8 {
			t.Errorf("%d cents after the update, want the 8 that were stored", v.Cents)
		}
	}, before)
}
