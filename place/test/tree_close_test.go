// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// TestTreeWhenNodeCloses: a node that ends in order, without a drain, gives its children away at once: no call fails,
// and none waits for a lease.
func TestTreeWhenNodeCloses(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(6), place.Spread(route.Node)))
	withShop(t, 3, func(s *shop) {
		for i := range 6 {
			if _, err := s.callAtLast("n2@sim", place.To[*till](tree, "till", i)); err != nil {
				t.Fatal(err)
			}
		}
		closed := make(chan bool)
		go func() {
			s.node("n0@sim").Placer.Close()
			close(closed)
		}()
		longest := time.Duration(0)
		for done := false; !done; {
			for i := range 6 {
				began := time.Now()
				if _, err := banyan.Call(s.ctx("n2@sim"), place.To[*till](tree, "till", i), pay{1, 5}); err != nil {
					t.Errorf("%d: %v", i, err)
				}
				longest = max(longest, time.Since(began))
			}
			select {
			case <-closed:
				done = true
			default:
				pass(time.Millisecond)
			}
		}
		for i := range 6 {
			if r, err := s.callAtLast("n2@sim", place.To[*till](tree, "till", i)); err != nil || r.Where == "n0@sim" {
				t.Errorf("%d is on %v, %v", i, r.Where, err)
			}
		}
		if longest > 300*time.Millisecond {
			t.Errorf("a call took %v", longest)
		}
		t.Logf("the longest call took %v", longest)
	}, tree)
}

// slowEnd is a state that takes its time to end.
type slowEnd struct{}

func (*slowEnd) Terminate(self *banyan.Self, _ error) { take(self, time.Second) }

// TestNothingStartsOnNodeThatCloses: a child that is sent to a node which is about to end does not start there, to be
// killed with it.
func TestNothingStartsOnNodeThatCloses(t *testing.T) {
	var late atomic.Bool
	tree := place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("slow", func(context.Context, *banyan.Self) (*slowEnd, error) { return &slowEnd{}, nil })),
		place.Child(supervisor.Worker("till", func(ctx context.Context, self *banyan.Self) (*till, error) {
			late.Store(late.Load() || self.Node().Name() == "n1@sim")
			return newTill(ctx, self)
		}), place.Prefer("n2@sim")))
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n0@sim")
		if err := tree.Move(ctx, "slow", "n1@sim"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var work sync.WaitGroup
		work.Go(s.node("n1@sim").Placer.Close)
		pass(100 * time.Millisecond)
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_ = tree.Move(short, "till", "n1@sim") // it may find out that this is in vain
		work.Wait()
		if took := time.Since(began); late.Load() || took > 2*time.Second {
			t.Errorf("it started there: %t; the node has closed after %v", late.Load(), took)
		}
		if _, err := s.callAtLast("n2@sim", place.To[*till](tree, "till")); err != nil {
			t.Error(err)
		}
	}, tree)
}
