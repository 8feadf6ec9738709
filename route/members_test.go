// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

func joinZone(t *testing.T, sim *banyantest.Sim, name, zone string, weight float64) {
	t.Helper()
	address := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
	_, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{
		Listen: address(name), Network: sim.Host(name), Zone: zone, Weight: weight,
		Discovery: []cluster.Discovery{discover.Static(address("a@sim"))},
	})
	harness.Check(t, err)
}

func TestRouterFindsZonesAndWeights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
		sim.Connect()
		a := sim.Node("a@sim")
		refs := append(far(t, a, clerks(t, sim.Node("b@sim"), 1)), far(t, a, clerks(t, sim.Node("c@sim"), 1))...)
		// The routers are older than the cluster.
		near := route.New(a, banyan.Refs(refs...), route.NearZone)
		weighted := route.New(a, banyan.Refs(refs...), route.Weighted)
		joinZone(t, sim, "a@sim", "east", 1)
		joinZone(t, sim, "b@sim", "east", 1)
		joinZone(t, sim, "c@sim", "west", 3)
		<-time.After(time.Minute)
		if n := handledBy(t, a, near, "b@sim"); n != 40 {
			t.Errorf("%d of 40 calls stayed in their zone", n)
		}
		if n := handledBy(t, a, weighted, "b@sim"); n != 10 {
			t.Errorf("a quarter of the weight got %d of 40 calls", n)
		}

		sim.Isolate("c@sim")
		<-time.After(900 * time.Millisecond) // it is a suspect, and still connected
		if all, err := weighted.ResolveAll(outside(a)); len(all) != 2 {
			t.Errorf("a broadcast would skip a suspect: %v, %v", all, err)
		}
		sim.HealAll()
	})
}

var outsideTheWest = route.Pool("outside the west",
	func(context.Context, *banyan.Self) (*clerk, error) { return &clerk{}, nil }, 4,
	route.Where(func(n route.NodeInfo) bool { return n.Zone != "west" }))

func TestPoolWaitsForTheZoneOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
		sim.Connect()
		a := sim.Node("a@sim")
		joinZone(t, sim, "a@sim", "east", 1)
		_, err := supervisor.New("top", supervisor.OneForOne, outsideTheWest).Start(a)
		harness.Check(t, err)
		expect := func(onA, onB int) {
			t.Helper()
			<-time.After(time.Minute)
			workers, err := route.Workers[*clerk]("outside the west", "").ResolveAll(outside(a))
			count := map[banyan.Atom]int{}
			for _, w := range workers {
				count[w.PID().Node]++
			}
			if count["a@sim"] != onA || count["b@sim"] != onB || len(workers) != 4 {
				t.Errorf("the workers are on %v (%v), want %d on a and %d on b", count, err, onA, onB)
			}
		}
		expect(4, 0)
		joinZone(t, sim, "b@sim", "east", 1)
		joinZone(t, sim, "c@sim", "west", 1)
		expect(2, 2)
	})
}
