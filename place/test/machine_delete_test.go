// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

type (
	// barrier postpones entries while it is locked.
	barrier struct {
		statem.Machine[bool] `place:"-"`
		Entries              int
	}
	lockBarrier   struct{}
	enterBarrier  struct{}
	removeBarrier struct{}
)

func (lockBarrier) Call(s *barrier, _ *banyan.Self) (bool, error) {
	s.Entries = 100
	s.Next(true)
	return true, nil
}

func (enterBarrier) Call(s *barrier, _ *banyan.Self) (int, error) {
	if s.State() {
		return 0, s.Postpone()
	}
	s.Entries++
	return s.Entries, nil
}

func (removeBarrier) Call(s *barrier, self *banyan.Self) (bool, error) {
	s.Next(false)
	return true, place.Delete(self)
}

// The turn that deletes the entity also releases a postponed call, which must not run on the deleted state.
func TestPostponedCallOutlivesDeletion(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[lockBarrier]("%barrier_lock")
	banyan.RegisterCall[enterBarrier]("%barrier_enter")
	banyan.RegisterCall[removeBarrier]("%barrier_remove")
	barriers := place.Entities("barrier", zeroState[barrier], place.Transactional(), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for node, key := range []string{"a", "b", "c"} {
			ctx := c.On(node)
			_, err := banyan.Call(ctx, barriers.Of(key), lockBarrier{})
			must(t, err)
			entered := make(chan struct{})
			go func() {
				defer close(entered)
				if n, err := banyan.Call(ctx, barriers.Of(key), enterBarrier{}); n != 1 || err != nil {
					t.Errorf("the postponed call returned %d, %v", n, err)
				}
			}()
			c.Pass(time.Second)
			_, err = banyan.Call(ctx, barriers.Of(key), removeBarrier{})
			must(t, err)
			<-entered
			if s, found, err := barriers.Peek(ctx, key); !found || s.Entries != 1 {
				t.Errorf("the state is %v, %v", s, err)
			}
		}
	}, barriers)
}
