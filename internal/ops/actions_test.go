// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/internal/ops"
)

// Nobody could resume the process that answers, for it is the one that resumes.
func TestInspectorIsNotSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, v := banyantest.Node(t).Context(t.Context()), ops.Through()
		pid, err := v.Find(ctx, "", "banyan_introspect")
		if err != nil {
			t.Fatal(err)
		}
		if err := v.Act(ctx, pid, ops.Suspend, "a test"); err == nil {
			t.Error("it is suspended")
		}
		if _, err := v.Nodes(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A plain process cannot be suspended. That is no fault of its node's program.
func TestSuspendPlainProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "a@sim", "b@sim")
		pid, err := banyan.Go(sim.Node("b@sim"), func(self *banyan.Self) error { <-self.Done(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		for _, do := range []ops.Action{ops.Suspend, ops.Resume} {
			err := ops.Through().Act(ctx, pid, do, "a test")
			if errors.Is(err, ops.ErrCannotTell) || !strings.Contains(fmt.Sprint(err), "plain process") {
				t.Errorf("%s: %v", do, err)
			}
		}
	})
}

// The node that is looked through is to drain, and the answers of the first are lost. Only one drains.
func TestDrainMeansOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, ctx := linked(t, "tool@sim", "a@sim", "b@sim")
		for _, name := range []string{"a@sim", "b@sim"} {
			join(t, sim, name, name)
		}
		v := ops.Through("a@sim", "b@sim")
		if _, err := v.Names(ctx); err != nil {
			t.Fatal(err)
		}
		sim.Drop("a@sim", "tool@sim")
		err := v.ActOnNode(ctx, "", ops.Drain, "a test")
		<-time.After(time.Second)
		if a, b := sim.Node("a@sim").Draining("a@sim"), sim.Node("b@sim").Draining("b@sim"); a == b || err != nil {
			t.Errorf("a drains: %v, b drains: %v, error: %v", a, b, err)
		}
		sim.Heal("a@sim", "tool@sim")
	})
}

// join makes a node a member of the cluster of another, or of its own.
func join(t *testing.T, sim *banyantest.Sim, name, seed string) {
	t.Helper()
	addr := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
	_, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{Secret: "a secret of this test", Listen: addr(name),
		Network: sim.Host(name), Discovery: []cluster.Discovery{discover.Static(addr(seed))}})
	if err != nil {
		t.Fatal(err)
	}
}
