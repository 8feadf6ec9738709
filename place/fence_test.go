// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
)

// TestFence: the link to a node that had places ends when that node's life is over, and not when it has left; processes
// without a valid token do not live to see a new one.
func TestFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("n1@sim", "n2@sim"))
		here, there := sim.Node("n1@sim"), sim.Node("n2@sim")
		p := &Placer{node: here}
		start := func(n *banyan.Node) banyan.PID {
			ref, err := banyan.SpawnState(n, &struct{}{})
			if err != nil {
				t.Fatal(err)
			}
			return ref.PID()
		}
		mine, holder := start(here), start(there)
		p.placed.put(mine, &activation{activator: &activator{tenure: &tenure{p: p}}, phase: running, pid: mine})
		defer hooks.BeforeLink(here, p.fence)()
		linked := func() bool { synctest.Wait(); return slices.Contains(here.Nodes(), "n2@sim") }
		connect := func() {
			if err := here.Connect(here.Context(context.Background()), "n2@sim"); err != nil || !linked() {
				t.Fatal(err)
			}
		}
		connect()
		if _, alive := here.Info(mine); alive {
			t.Error("a process without a valid token has seen a new link")
		}
		p.shutOut([]db.Down{{Node: "n2@sim"}})
		if !linked() {
			t.Error("the link to a node that had no place was ended")
		}
		p.held(holder)
		p.shutOut([]db.Down{{Node: "n2@sim", Left: true}})
		if !linked() {
			t.Error("the link to a node that has left was ended")
		}
		p.held(holder)
		p.shutOut([]db.Down{{Node: "n2@sim"}})
		if linked() {
			t.Error("the link to a node that is over is still there")
		}
	})
}
