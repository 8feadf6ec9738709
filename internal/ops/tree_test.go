// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/supervisor"
)

// Numbers of processes are used again, so a child may have a lower one than its supervisor.
func TestChildBeforeItsSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := n.Context(t.Context())
		churn := func(times int) {
			for range times {
				if _, err := banyan.Go(n, func(*banyan.Self) error { return nil }); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
		}
		churn(3000)
		shop(t, n, 1)
		churn(2000)
		act(ctx, t, "cart 0", ops.Kill)
		trees, err := ops.Through().Trees(ctx, "")
		if err != nil {
			t.Fatal(err)
		}
		if b := trees[0].Branches; len(b) != 3 || b[2].PID.ID > b[1].PID.ID || b[2].Kind == "" || trees[0].Others != 0 {
			t.Errorf("%+v", trees)
		}
	})
}

// A tree that is too deep says that it is cut.
func TestDeepTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		tree := supervisor.New("last", supervisor.OneForOne, supervisor.Worker("cart", newCart("")))
		for range 20 {
			tree = supervisor.New("above", supervisor.OneForOne, tree)
		}
		if _, err := tree.Start(n); err != nil {
			t.Fatal(err)
		}
		trees, err := ops.Through().Trees(n.Context(t.Context()), "")
		if err != nil {
			t.Fatal(err)
		}
		if last := trees[0].Branches[len(trees[0].Branches)-1]; last.Children != 1 || last.LeftOut != 1 {
			t.Errorf("%+v", last)
		}
	})
}
