// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

func called(ctx context.Context, t *testing.T, name string) banyan.PID {
	t.Helper()
	list, err := ops.Through().Processes(ctx, ops.ProcessQuery{Filter: name, Sort: ops.ByName})
	if err != nil || len(list.Rows) == 0 {
		t.Fatal(name, err)
	}
	return list.Rows[0].PID
}

func act(ctx context.Context, t *testing.T, name string, do ops.Action) {
	t.Helper()
	if err := ops.Through().Act(ctx, called(ctx, t, name), do, "a test"); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func fill(ctx context.Context, t *testing.T, name string, n int) {
	t.Helper()
	ref, err := banyan.RefOf[*cart](banyan.NodeOf(ctx), called(ctx, t, name))
	for ; n > 0 && err == nil; n-- {
		err = banyan.Cast(ctx, ref, add{"tea"})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Over a window only that counts which happens in it, also on other nodes.
func TestWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		sim.Connect("a@sim", "b@sim")
		shop(t, sim.Node("b@sim"), 9)
		ctx := sim.Node("b@sim").Context(t.Context())
		<-time.After(time.Second)
		for _, name := range []string{"cart 1", "cart 1", "cart 8"} {
			act(ctx, t, name, ops.Kill)
		}
		act(ctx, t, "cart 2", ops.Suspend)
		act(ctx, t, "cart 7", ops.Suspend)
		fill(ctx, t, "cart 2", 100)
		var wg sync.WaitGroup
		for order, want := range map[ops.Order]string{
			ops.ByGrowth:   "cart 7 suspended grown 20 in 1 restarts 0",
			ops.ByIn:       "cart 6 idle grown 0 in 3 restarts 0",
			ops.ByQueue:    "cart 2 suspended grown 0 in 0 restarts 0",
			ops.ByRestarts: "cart 8 idle grown 0 in 0 restarts 1",
		} {
			wg.Go(func() {
				q := ops.ProcessQuery{Sort: order, Most: 1, Window: 20 * time.Second}
				list, err := ops.Through("a@sim").Processes(banyan.Within(ctx, time.Minute), q)
				got := ""
				for _, p := range list.Rows {
					got += fmt.Sprintf("%s %s grown %d in %.0f restarts %d", p.Name, p.Status, p.Grown, p.In, p.Restarts)
				}
				if got != want {
					t.Errorf("by %s: %q, %v, %v", order, got, list.Silent, err)
				}
			})
		}
		<-time.After(time.Second)
		fill(ctx, t, "cart 7", 20)
		fill(ctx, t, "cart 6", 60)
		act(ctx, t, "cart 8", ops.Kill)
		wg.Wait()
	})
}

// Who does not wait has no rates at first. Who waits has them, also right after one who did not.
func TestFirstRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, v := banyantest.Node(t).Context(t.Context()), ops.Through()
		for range 2 {
			began := time.Now()
			if list, err := v.Nodes(ops.AtOnce(ctx)); err != nil || list[0].In >= 0 || time.Since(began) > 50*time.Millisecond {
				t.Errorf("%+v, %v", list, err)
			}
			if list, err := v.Nodes(ctx); err != nil || list[0].In < 0 {
				t.Errorf("%+v, %v", list, err)
			}
			<-time.After(25 * time.Second)
		}
	})
}

// Large trees are cut. The child that has just crashed is in them, and no child is said to have no supervisor.
func TestLargeTrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := n.Context(t.Context())
		shop(t, n, 300)
		for range 110 {
			shop(t, n, 10)
		}
		<-time.After(time.Second)
		act(ctx, t, "cart 277", ops.Kill)
		trees, err := ops.Through().Trees(ctx, "")
		if err != nil {
			t.Fatal(err)
		}
		x := trees[0]
		shown := slices.ContainsFunc(x.Branches, func(b ops.Branch) bool { return b.Name == "cart 277" })
		if !shown || len(x.Branches) > 600 || x.Others != 0 || x.LeftOut != 22 {
			t.Errorf("shown %v, %d branches, %d others, %d left out", shown, len(x.Branches), x.Others, x.LeftOut)
		}
	})
}

// A link to another node, or thousands of goroutines, do not spoil the look at one process.
func TestOneAmongMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		far := shop(t, sim.Node("b@sim"), 1).PID()
		pid, err := banyan.Go(sim.Node("a@sim"), func(self *banyan.Self) error {
			self.Link(far)
			<-self.Done()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			go func() { <-t.Context().Done() }()
		}
		<-time.After(time.Second)
		ctx := sim.Node("a@sim").Context(t.Context())
		d, err := ops.Through().Process(ctx, pid, ops.WithCheapStack|ops.WithState)
		if err != nil || d.Stack != "" || d.NoStack == "" || !slices.Contains(d.Links, far) {
			t.Errorf("%+v, %v", d, err)
		}
		d, err = ops.Through().Process(ctx, pid, ops.WithStack)
		if d.Stack == "" {
			t.Errorf("%+v, %v", d, err)
		}
		if trees, err := ops.Through().Trees(ctx, "b@sim"); err != nil || len(trees[0].Branches) != 3 {
			t.Errorf("%+v, %v", trees, err)
		}
	})
}

type hang struct{}

func (hang) Cast(*cart, *banyan.Self) error { <-time.After(time.Minute); return nil }

// A process that hangs is said to, and to look at it again and again does not fill its mailbox.
func TestStuckProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		sysmon.Start(n)
		ctx := n.Context(t.Context())
		ref, err := banyan.SpawnState(n, &cart{})
		if err != nil || banyan.Cast(ctx, ref, hang{}) != nil {
			t.Fatal(err)
		}
		<-time.After(20 * time.Second)
		for range 20 {
			d, err := ops.Through().Process(ctx, called(ctx, t, "stuck"), ops.WithState)
			if err != nil || d.Status != "stuck" || len(d.Alarms) != 1 || d.NoState == "" || d.Queue > 3 {
				t.Fatalf("%+v, %v", d, err)
			}
		}
		<-time.After(time.Minute)
	})
}
