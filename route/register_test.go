// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// Constructors hold what their workers use, such as a database. A pool takes its own, whoever had its name before.
func TestPoolTakesItsOwnConstructor(t *testing.T) {
	for round := range 2 {
		bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
			var made atomic.Int32
			start := func(context.Context, *banyan.Self) (*clerk, error) {
				made.Add(1)
				return &clerk{}, nil
			}
			tree := supervisor.New("top", supervisor.OneForOne, route.Pool("counted", start, 4))
			if _, err := tree.Start(c.Node("a@sim")); err != nil {
				t.Fatal(err)
			}
			if n := made.Load(); n != 4 {
				t.Errorf("pool %d: its constructor has made %d of 4 workers", round+1, n)
			}
		})
	}
}
