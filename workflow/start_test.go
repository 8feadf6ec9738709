// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

func TestRepeatedStartNeedsTheSameInput(t *testing.T) {
	type order struct {
		Cents  int
		Items  map[string]int
		Placed time.Time
	}
	type laterOrder struct {
		Cents  int
		Items  map[string]int
		Placed time.Time
		Coupon string
	}
	flow := workflow.Define("order", func(r *workflow.Run, o order) (int, error) {
		if o.Items != nil {
			return 0, workflow.Continue(r, order{Cents: o.Cents + 1})
		}
		return o.Cents, nil
	})
	later := workflow.Define("order", func(*workflow.Run, laterOrder) (int, error) { return 0, nil })
	items := map[string]int{"tea": 1, "cup": 2}
	runCluster(t, 2, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", order{250, items, time.Now()}))
		expectResult(t, c.On(0), flow, "a", 251, nil)
		c.Pass(time.Second)
		for node := range 2 {
			ctx := c.On(node)
			must(t, flow.Start(ctx, "a", order{250, items, time.Now()}))
			must(t, later.Start(ctx, "a", laterOrder{250, items, time.Now(), "new"}))
			is(t, flow.Start(ctx, "a", order{999, items, time.Now()}), place.ErrKeyReused)
			is(t, flow.Start(ctx, "a", order{0, items, time.Now()}), place.ErrKeyReused)
			is(t, flow.Start(ctx, "a", order{250, map[string]int{"tea": 1}, time.Now()}), place.ErrKeyReused)
			is(t, later.Start(ctx, "a", laterOrder{999, items, time.Now(), "new"}), place.ErrKeyReused)
		}
		err := c.Service(0).DB.Update(c.On(0), func(tx *db.Tx) error {
			return flow.Start(tx.Context(), "a", order{Cents: 999})
		})
		is(t, err, place.ErrKeyReused)

		// A turn has committed before its start arrives.
		doInTurn(t, c, func(self *banyan.Self) error { return flow.Start(self, "a", order{Cents: 999}) })
		c.Pass(time.Second)
		discardAll(t, c, 1)
	}, flow, wallets)
}
