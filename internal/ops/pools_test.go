// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// Pools that do not answer are a row each. Their node is not silent.
func TestBusyPools(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim")
		var items []supervisor.Item
		for i := range 8 {
			items = append(items, route.Pool(fmt.Sprint("packers", i), newPacker, 1))
		}
		if _, err := supervisor.New("shop", supervisor.OneForOne, items...).Start(sim.Node("b@sim")); err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second)
		v := ops.Through()
		all, err := v.Pools(ctx, "")
		if err != nil || len(all.Rows) != 8 {
			t.Fatal(all, err)
		}
		for _, p := range all.Rows[:7] {
			if err := banyan.Suspend(ctx, p.PID); err != nil {
				t.Fatal(err)
			}
		}
		all, err = v.Pools(ctx, "")
		says := func(p ops.Pool) bool { return p.Size == 1 }
		if err != nil || len(all.Rows) != 8 || len(all.Silent) != 0 || !slices.ContainsFunc(all.Rows, says) {
			t.Errorf("%+v, %v", all, err)
		}
	})
}

// To look again and again at a supervisor or a pool that stands still does not fill its mailbox.
func TestQuestionsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx, v := n.Context(t.Context()), ops.Through()
		top, err := supervisor.New("shop", supervisor.OneForOne, route.Pool("packers", newPacker, 1)).Start(n)
		if err != nil {
			t.Fatal(err)
		}
		pools, err := v.Pools(ctx, "")
		if err != nil || len(pools.Rows) != 1 {
			t.Fatal(pools, err)
		}
		still := []banyan.PID{top.PID(), pools.Rows[0].PID}
		for _, pid := range still {
			if err := banyan.Suspend(ctx, pid); err != nil {
				t.Fatal(err)
			}
		}
		look := func() (strategy string, size int) {
			trees, err := v.Trees(ctx, "")
			pools, err2 := v.Pools(ctx, "")
			if err != nil || err2 != nil {
				t.Fatal(err, err2)
			}
			return trees[0].Branches[0].Strategy, pools.Rows[0].Size
		}
		for range 50 {
			look()
			<-time.After(2 * time.Second)
		}
		for _, pid := range still {
			if i, _ := n.Info(pid); i.Queue > 3 {
				t.Errorf("%d messages wait for %s", i.Queue, i.Kind)
			}
			if err := banyan.Resume(ctx, pid); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if strategy, size := look(); strategy == "" || size != 1 {
			t.Errorf("afterwards: strategy %q, size %d", strategy, size)
		}
	})
}
