// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func TestWaitsOfNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim", "c@sim")
		sim.Drop("c@sim", "a@sim")
		defer sim.HealAll()
		nodes, err := ops.Through().Nodes(ctx)
		if err != nil || len(nodes) != 3 {
			t.Fatal(nodes, err)
		}
		if idle := nodes[1].Waits; idle == nil || *idle != (ops.Waits{}) {
			t.Errorf("an idle node has the waits %+v", idle)
		}
		if silent := nodes[2].Waits; silent != nil {
			t.Errorf("a silent node has the waits %+v", silent)
		}

		for range 3000 {
			_, err := banyan.Go(sim.Node("b@sim"), func(*banyan.Self) error {
				<-t.Context().Done()
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(3 * time.Millisecond) // the scheduler needs more ticks to start that many turns
		busy, err := ops.Through().Node(ops.AtOnce(ctx), "b@sim")
		if err != nil || busy.Waits == nil || busy.Waits.Ready == 0 || busy.Waits.Longest == 0 {
			t.Errorf("a busy node has the waits %+v: %v", busy.Waits, err)
		}
	})
}
