// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
)

func TestFirstSeedStartsWhileOtherHostsAreDown(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		w.sim.Host("a@sim") // it gets the lower address
		w.sim.Start("b@sim")
		w.configure = func(c *cluster.Config) {
			w.sim.Isolate("b@sim")
			c.Discovery = []cluster.Discovery{discover.Static(c.Listen, w.sim.Host("b@sim").IP().String())}
		}
		w.join("a@sim")
		w.check(w.jobs.Add(banyan.Within(w.on("a@sim"), 100*time.Millisecond), "k", job{}))
	})
}

// Gossip says that the other node is up, so its silence does not make the roster empty.
func TestNewNodeWaitsForAMemberThatIsSilent(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(1)
		agent, _ := w.nodes["a@sim"].node.Whereis("banyan_roster_jobs")
		w.check(banyan.Suspend(w.on("a@sim"), agent))
		w.join("b@sim")
		pass(10 * time.Second)
		expectError(w.t, w.jobs.Add(w.on("b@sim"), "k0", job{Version: 2}), "this node is alone")
		w.check(banyan.Resume(w.on("a@sim"), agent))
		pass(5 * time.Second)
		w.expectVersion("k0", 0)
		w.expectNoOverlap()
	})
}
