// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan/service/servicetest"
)

// TestLongDrainWaitsLongerThanAMove defers a reply for almost three quarters of a drain's time.
func TestLongDrainWaitsLongerThanAMove(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(orders, "slow", doomed)
		reply := goCall(c.On(0), orders.Of("slow"), deferFor(t, 44*time.Second))
		c.Pass(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(c.On(doomed), time.Minute)
		defer cancel()
		must(t, c.Service(doomed).Cluster.Quiesce(ctx))
		must(t, <-reply)
		c.Pass(time.Second) // the other nodes learn of the move
		if c.Where(orders, "slow") == doomed {
			t.Error("the shard has not moved")
		}
	}, orders)
}
