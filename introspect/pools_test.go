// SPDX-License-Identifier: Apache-2.0

package introspect_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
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
		v := introspect.Through()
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
		says := func(p introspect.Pool) bool { return p.Size == 1 }
		if err != nil || len(all.Rows) != 8 || len(all.Silent) != 0 || !slices.ContainsFunc(all.Rows, says) {
			t.Errorf("%+v, %v", all, err)
		}
	})
}
