// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestSuspendedMachineAnswersSystemMessages(t *testing.T) {
	banyan.RegisterCall[enterBarrier]("%barrier_enter")
	barriers := place.Entities("barrier", zeroState[barrier], place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		_, err := banyan.Call(ctx, barriers.Of("a"), enterBarrier{})
		must(t, err)
		info, err := ops.PlaceAt(c.Service(0).Node.Name()).Entity(ctx, "barrier", "a")
		must(t, err)
		for range 2 {
			must(t, banyan.Suspend(ctx, info.PID))
			_, err = banyan.Inspect(ctx, info.PID)
			must(t, err)
		}
		must(t, banyan.Resume(ctx, info.PID))
		if n, err := banyan.Call(ctx, barriers.Of("a"), enterBarrier{}); n != 2 || err != nil {
			t.Errorf("a call afterwards returns %d, %v", n, err)
		}
	}, barriers)
}

func TestSuspendedEntityMovesAtOnce(t *testing.T) {
	banyan.RegisterCall[enterBarrier]("%barrier_enter")
	barriers := place.Entities("barrier", zeroState[barrier], place.Shards(1))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		_, err := banyan.Call(ctx, barriers.Of("a"), enterBarrier{})
		must(t, err)
		info, err := operatorOf(c, 0).Entity(ctx, "barrier", "a")
		must(t, err)
		must(t, banyan.Suspend(ctx, info.PID))
		began := time.Now()
		c.Move(barriers, "a", 1-c.Where(barriers, "a"))
		n, err := banyan.Call(ctx, barriers.Of("a"), enterBarrier{})
		if took := time.Since(began); n != 2 || err != nil || took > 2*time.Second { // of virtual time
			t.Errorf("after %v, a call returns %d, %v", took, n, err)
		}
	}, barriers)
}
