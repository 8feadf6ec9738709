// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// TestHangingConstructors: however many children do not come out of their constructors, all others start, and those
// that hang can be moved and stopped.
func TestHangingConstructors(t *testing.T) {
	needs.Time(t)
	const hanging, fine = 200, 100
	tree := place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("hangs", func(ctx context.Context, _ *banyan.Self) (*till, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}), place.Count(hanging)),
		place.Child(supervisor.Worker("till", newTill), place.Count(fine)))
	withShop(t, 3, func(s *shop) {
		pass(3 * time.Second)
		for i := range fine {
			if _, err := banyan.Call(s.ctx("n0@sim"), place.To[*till](tree, "till", i), pay{1, 1}, banyan.Timeout(time.Second)); err != nil {
				t.Fatalf("till %d: %v", i, err)
			}
		}
		if err := tree.Stop(s.ctx("n0@sim"), "hangs"); err != nil {
			t.Error(err)
		}
	}, tree)
}

// TestAgentEndsWhileChildrenWait: a node whose agent ends while many of its children wait for their turn to start
// starts others by the next one.
func TestAgentEndsWhileChildrenWait(t *testing.T) {
	needs.Time(t)
	const many = 240
	var begun atomic.Int64 // on n1
	tree := place.Tree("tree", supervisor.OneForOne, supervisor.Intensity(10*many, time.Minute),
		place.Child(supervisor.Worker("till", func(ctx context.Context, self *banyan.Self) (*till, error) {
			if self.Node().Name() == "n1@sim" {
				begun.Add(1)
			}
			take(self, 150*time.Millisecond)
			return newTill(ctx, self)
		}), place.Count(many)))
	withShop(t, 3, func(s *shop) {
		n := s.Sim.Node("n1@sim")
		ctx := s.ctx("n0@sim")
		begun.Store(0)
		var work sync.WaitGroup
		defer work.Wait()
		work.Go(func() {
			if err := tree.Restart(ctx, "till"); err != nil {
				t.Error(err)
			}
		})
		for end := time.Now().Add(10 * time.Second); begun.Load() < 20; pass(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d children start on n1", begun.Load())
			}
		}
		pass(20 * time.Millisecond)
		pid, _ := n.Whereis("banyan_place_agent")
		if err := banyan.SendExit(s.On(1), pid, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Second)
		some, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		for i := range 3 {
			if err := tree.Move(some, fmt.Sprint("till/", i), "n1@sim"); err != nil {
				t.Errorf("till %d: %v", i, err)
			}
		}
	}, tree)
}
