// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// A peer sends its greeting and each change of its drain state only once, so they must not depend on a process.
func TestPeerStateArrivesWhileKernelIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		a, b := sim.Node("a@sim"), sim.Node("b@sim")
		sim.Delay("a@sim", "b@sim", 0, 0) // everything arrives before the restart
		kernel, _ := a.Whereis("banyan")
		if err := banyan.SendExit(a.Context(t.Context()), kernel, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		b.SetDraining(true)
		sim.Connect()
		synctest.Wait()
		if _, running := a.Whereis("banyan"); running {
			t.Fatal("the process has restarted too early for this test")
		}

		<-time.After(time.Second) // virtual time
		if !slices.Contains(a.BanyanNodes(), b.Name()) {
			t.Error("the peer is taken for an Erlang node")
		}
		if !a.Draining(b.Name()) {
			t.Error("the peer is not known to be draining")
		}
	})
}
