// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"testing"

	"github.com/banyan-go/banyan"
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
		info, err := place.At(c.Service(0).Node.Name()).Entity(ctx, "barrier", "a")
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
