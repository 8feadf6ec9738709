// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
)

// A child that does not run has the zero pid. A question about that is not one for all nodes.
func TestZeroPID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ctx := linked(t, "a@sim", "b@sim", "c@sim")
		v := ops.Through()
		if d, err := v.Process(ctx, banyan.PID{}, 0); !errors.Is(err, ops.ErrNoProcess) {
			t.Errorf("%+v, %v", d.Process, err)
		}
		if err := v.Act(ctx, banyan.PID{}, ops.Kill, "a test"); !errors.Is(err, ops.ErrNoProcess) {
			t.Errorf("kill: %v", err)
		}
		if list, err := v.Processes(ctx, ops.ProcessQuery{}); err != nil || len(list.Silent) > 0 {
			t.Errorf("afterwards: %v, %v", list.Silent, err)
		}
	})
}

// linked starts nodes that have greeted each other. ctx is that of the first.
func linked(t *testing.T, names ...string) (sim *banyantest.Sim, ctx context.Context) {
	sim = banyantest.Cluster(t, banyantest.Nodes(names...))
	sim.Connect(names...)
	<-time.After(time.Second)
	return sim, sim.Node(names[0]).Context(t.Context())
}

// A node that has no room for one more process is in trouble. It is not one of an older program.
func TestFullNodeIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.NodeOptions(banyan.WithMaxProcesses(50)))
		sim.Connect("a@sim", "b@sim")
		<-time.After(time.Second)
		for err := error(nil); err == nil; {
			_, err = banyan.SpawnState(sim.Node("b@sim"), &cart{})
		}
		nodes, err := ops.Through().Nodes(sim.Node("a@sim").Context(t.Context()))
		if err != nil || len(nodes) != 2 {
			t.Fatal(nodes, err)
		}
		if b := nodes[1]; !b.Missing() || !strings.Contains(b.Silent, "too many processes") {
			t.Errorf("missing: %v, since %q", b.Missing(), b.Silent)
		}
	})
}

// If the node that asks the others cannot answer for itself, theirs are still given.
func TestOwnNodeHasItsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim")
		for _, name := range []string{"a@sim", "b@sim"} {
			if _, err := ets.NewSet[string, int](sim.Node(name), "stock"); err != nil {
				t.Fatal(err)
			}
		}
		keeper, _ := sim.Node("a@sim").Whereis("banyan_ets")
		if err := banyan.Suspend(ctx, keeper); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(ctx, 2*ops.NodeTimeout)
		defer cancel()
		all, err := ops.Through().Tables(ctx, "")
		if err != nil || len(all.Rows) != 1 || len(all.Silent) != 1 || all.Silent[0].Node != "a@sim" {
			t.Errorf("%+v, %v", all, err)
		}
		<-time.After(10 * time.Second) // the call to the keeper ends
	})
}

// Nodes that stand still may take all the time of one question. They do not take that of every question.
func TestViewGetsPastSilentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "tool@sim", "a@sim", "b@sim", "c@sim")
		sim.Drop("a@sim", "tool@sim")
		sim.Drop("b@sim", "tool@sim")
		v := ops.Through("a@sim", "b@sim", "c@sim")
		var err error
		for range 3 {
			ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
			_, err = v.Names(ctx)
			cancel()
		}
		if err != nil || v.Via() != "c@sim" {
			t.Errorf("through %s: %v", v.Via(), err)
		}
		sim.HealAll()
	})
}
