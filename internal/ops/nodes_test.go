// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
)

// A node whose membership stands still does not know who is missing. It must not say that nobody is.
func TestMembershipStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim", "c@sim")
		for _, name := range []string{"a@sim", "b@sim", "c@sim"} {
			join(t, sim, name, "a@sim")
		}
		<-time.After(5 * time.Second)
		sim.Kill("c@sim")
		<-time.After(time.Second)
		v := ops.Through()
		if nodes, err := v.Nodes(ctx); err != nil || len(ops.Absent(nodes, "b@sim")) != 1 {
			t.Fatalf("%+v, %v", nodes, err)
		}
		pid, _ := sim.Node("a@sim").Whereis("banyan_cluster")
		if err := banyan.Suspend(ctx, pid); err != nil {
			t.Fatal(err)
		}
		nodes, err := v.Nodes(ctx)
		if err != nil || len(ops.Absent(nodes, "b@sim")) == 0 {
			t.Errorf("nobody is absent of %d nodes, %v", len(nodes), err)
		}
		if err := banyan.Resume(ctx, pid); err != nil {
			t.Fatal(err)
		}
	})
}

// A node that joins while the others are asked is not said to be gone.
func TestNodeJoinsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
		join(t, sim, "a@sim", "a@sim")
		join(t, sim, "b@sim", "a@sim")
		<-time.After(5 * time.Second)
		sim.Drop("b@sim", "a@sim") // so the question takes a second
		var wg sync.WaitGroup
		wg.Go(func() {
			nodes, err := ops.Through().Nodes(sim.Node("a@sim").Context(t.Context()))
			if why := ops.Absent(nodes, "b@sim"); err != nil || len(why) > 0 {
				t.Error(why, err)
			}
		})
		synctest.Wait()
		join(t, sim, "c@sim", "a@sim")
		wg.Wait()
		sim.HealAll()
	})
}

// What a node does not tell is not known. It is not 0.
func TestLimitsOfSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim")
		sim.Drop("b@sim", "a@sim")
		nodes, err := ops.Through().Nodes(ctx)
		if err != nil || len(nodes) != 2 {
			t.Fatal(nodes, err)
		}
		if a, b := nodes[0], nodes[1]; a.MaxProcesses < 0 || a.MemoryLimit < 0 || b.MaxProcesses >= 0 || b.MemoryLimit >= 0 {
			t.Error(a.MaxProcesses, a.MemoryLimit, b.MaxProcesses, b.MemoryLimit)
		}
		sim.HealAll()
	})
}
