// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The shards of the last node move nowhere, so nothing else ends the polls of a watcher.
func TestWatchDoesNotHoldUpLastDrain(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, cancel := context.WithCancel(c.On(0))
		defer cancel()
		var seen atomic.Int64
		go func() { // until cancel
			for f, err := range funds.Watch(ctx, "ann") {
				if err == nil && f != nil {
					seen.Store(int64(f.Cents))
				}
			}
		}()
		depositAndWatch := func(want int64) {
			t.Helper()
			_, err := banyan.Call(ctx, funds.Of("ann"), deposit{Cents: 1})
			must(t, err)
			c.Pass(time.Second)
			if got := seen.Load(); got != want {
				t.Errorf("the watcher has seen %d cents, want %d", got, want)
			}
		}
		depositAndWatch(1)
		member := c.Service(0).Cluster
		if err := member.Quiesce(banyan.Within(ctx, 5*time.Second)); err != nil {
			t.Error(err)
		}
		must(t, member.Undrain(ctx))
		c.Pass(5 * time.Second)
		depositAndWatch(2)
	}, funds)
}
