// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

type trapper struct{}

func init() {
	banyan.RegisterSpawn("trapper", func(_ context.Context, self *banyan.Self) (*trapper, error) {
		self.TrapExits(true)
		return &trapper{}, nil
	})
}

// A server that traps exits ends with its parent, on whichever node it runs.
func TestTrappingChildEndsWithItsSupervisor(t *testing.T) {
	for _, c := range []struct {
		name     string
		node     banyan.Atom
		killNode bool
	}{{"same node", "a@sim", false}, {"other node", "b@sim", false}, {"its node dies", "b@sim", true}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				ctx := sim.Node("a@sim").Context(t.Context())
				child := supervisor.WorkerAt("w", []banyan.Atom{c.node}, "trapper")
				sup, err := supervisor.New("top", supervisor.OneForOne, child).Start(sim.Node("a@sim"))
				if err != nil {
					t.Fatal(err)
				}
				list, err := supervisor.Which(ctx, sup)
				if err != nil {
					t.Fatal(err)
				}
				if c.killNode {
					sim.Kill("a@sim")
				} else if err := banyan.SendExit(ctx, sup.PID(), banyan.ErrKill); err != nil {
					t.Fatal(err)
				}
				<-time.After(2 * time.Minute)
				if info, alive := sim.Node(string(c.node)).Info(list[0].PID); alive {
					t.Errorf("the child outlives its supervisor; its parent is %v", info.Parent)
				}
			})
		})
	}
}

// A goroutine that is no process is no parent: its exit signal is a message, as on the same node.
func TestOutsiderIsNoParentOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		ctx := sim.Node("a@sim").Context(t.Context())
		ref, err := banyan.SpawnAt[*trapper](ctx, "b@sim", "trapper")
		if err == nil {
			err = banyan.SendExit(ctx, ref.PID(), errors.New("enough"))
		}
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if info, alive := sim.Node("b@sim").Info(ref.PID()); !alive || !info.Parent.IsZero() {
			t.Errorf("alive: %v, parent %v", alive, info.Parent)
		}
	})
}
