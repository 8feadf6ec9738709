// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
)

func TestNodesListsUsableMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim", "tool@sim"))
		address := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
		join := func(name string) *cluster.Cluster {
			c, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{
				Secret:    "a secret that is long enough",
				Listen:    address(name),
				Network:   sim.Host(name),
				Discovery: []cluster.Discovery{discover.Static(address("a@sim"))},
			})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		join("a@sim")
		probe := banyantest.NewProbe(t, sim.Node("a@sim"))
		var stop func()
		probe.Do(func(self *banyan.Self) { stop = cluster.MonitorNodes(self) })
		expect := func(want ...banyan.Atom) {
			t.Helper()
			got := banyantest.ExpectNext[cluster.NodesChanged](probe, 10*time.Second).Nodes
			if now := cluster.Nodes(sim.Node("a@sim")); !slices.Equal(got, want) || !slices.Equal(now, want) {
				t.Fatalf("the message has %v and the list %v, want %v", got, now, want)
			}
		}
		expect("a@sim")
		sim.Connect("a@sim", "tool@sim")
		probe.ExpectNothing(5 * time.Second)
		if got := cluster.Nodes(sim.Node("tool@sim")); !slices.Equal(got, []banyan.Atom{"tool@sim"}) {
			t.Errorf("a node without membership lists %v", got)
		}
		b := join("b@sim")
		expect("a@sim", "b@sim")
		join("c@sim")
		expect("a@sim", "b@sim", "c@sim")
		if err := b.Quiesce(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect("a@sim", "c@sim")
		sim.Kill("c@sim")
		expect("a@sim")
		stop()
		if err := b.Undrain(t.Context()); err != nil {
			t.Fatal(err)
		}
		probe.ExpectNothing(5 * time.Second)
	})
}
