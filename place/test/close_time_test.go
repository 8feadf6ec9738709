// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/supervisor"
)

type slowFlusher struct{ Flushes int }

func (f *slowFlusher) Terminate(*banyan.Self, error) {
	<-time.After(40 * time.Second)
	f.Flushes++
}

type countFlushes struct{}

func (countFlushes) Call(f *slowFlusher, _ *banyan.Self) (int, error) { return f.Flushes, nil }

func init() { banyan.RegisterCall[countFlushes]("%count_flushes") }

func TestLastNodeWaitsForShutdownOfChild(t *testing.T) {
	start := func(context.Context, *banyan.Self) (*slowFlusher, error) { return &slowFlusher{}, nil }
	tree := place.Tree("writers", supervisor.OneForOne,
		place.Child(supervisor.Worker("writer", start, supervisor.Shutdown(time.Minute)), place.Transactional()))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.Stop(0)
		must(t, c.Restart(0))
		if n, err := banyan.Call(c.On(0), place.To[*slowFlusher](tree, "writer"), countFlushes{}); n != 1 {
			t.Errorf("got %d flushes, want 1: %v", n, err)
		}
	}, tree)
}
