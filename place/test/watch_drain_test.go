// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"iter"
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
		next, stop := iter.Pull2(funds.Watch(ctx, "ann"))
		defer stop()
		depositAndWatch := func(want int) {
			t.Helper()
			_, err := banyan.Call(ctx, funds.Of("ann"), deposit{Cents: 1})
			must(t, err)
			if f, err, _ := next(); err != nil || f.Cents != want {
				t.Fatalf("the watcher got %+v, %v, want %d cents", f, err, want)
			}
		}
		depositAndWatch(1)
		c.Pass(time.Second)
		member := c.Service(0).Cluster
		must(t, member.Quiesce(banyan.Within(ctx, 5*time.Second)))
		must(t, member.Undrain(ctx))
		c.Pass(5 * time.Second)
		depositAndWatch(2)
	}, funds)
}
