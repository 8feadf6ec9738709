// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
)

// A planner that restarts on its node keeps its token, so only their numbers tell its orders from the earlier ones.
func TestFailoverAfterPlannerRestart(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		holder, ok := c.Service(0).Placer.Names().WhereIs("place/fund")
		if !ok {
			t.Fatal("no node plans the kind")
		}
		planning := c.Number(holder.PID.Node)
		victim := (planning + 1) % 3
		for i := range 7 { // each move uses up numbers; the last one is to the victim
			c.Move(funds, "ann", (victim+i)%3)
		}

		planner, _ := c.Service(planning).Node.Whereis("place/fund")
		must(t, banyan.SendExit(c.On(planning), planner, banyan.ErrKill))
		c.Pass(time.Second)
		c.Kill(victim)

		_, err := banyan.Call(c.On(planning), funds.Of("ann"), deposit{Cents: 1}, banyan.Timeout(time.Minute))
		must(t, err)
	}, funds)
}
