// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/route"
)

// The list follows the cluster: who is there with zone and weight, who drains, stays after all, is reached through another one,
// is not heard, and has left.
func TestNodesFollowTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"a@sim", "b@sim", "c@sim"}
		sim := banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.Seed(1))
		addr := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
		clusters := map[string]*cluster.Cluster{}
		for i, name := range names {
			c, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{Cluster: "shop", Secret: "a secret", Listen: addr(name),
				Network: sim.Host(name), Discovery: []cluster.Discovery{discover.Static(addr("a@sim"), addr("b@sim"))},
				Zone: "zone of " + name, Weight: float64(i + 1)})
			if err != nil {
				t.Fatal(err)
			}
			clusters[name] = c
		}
		nodes := route.Links(sim.Node("a@sim"))
		expect := func(within time.Duration, c ...route.State) {
			t.Helper()
			var list []route.NodeInfo
			for begin := time.Now(); time.Since(begin) <= within; <-time.After(time.Millisecond) {
				synctest.Wait()
				list = nodes.List()
				if len(list) != 2+len(c) || list[0].State != route.Up || list[1] != (route.NodeInfo{Name: "b@sim", Zone: "zone of b@sim", Weight: 2}) {
					continue
				}
				if len(c) == 0 || list[2] == (route.NodeInfo{Name: "c@sim", Zone: "zone of c@sim", Weight: 3, State: c[0]}) {
					return
				}
			}
			t.Fatalf("after %v they are %+v, wanted %v", within, list, c)
		}
		expect(10*time.Second, route.Up)
		c := clusters["c@sim"]
		hold := make(chan struct{})
		c.OnDrain(func(ctx context.Context) error {
			select {
			case <-hold:
			case <-ctx.Done():
			}
			return nil
		})
		done := make(chan error)
		go func() { done <- c.Drain(t.Context()) }()
		expect(20*time.Millisecond, route.Draining) // by the link, long before the gossip
		if err := c.Undrain(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-done
		expect(2*time.Second, route.Up)
		sim.Partition("a@sim", "c@sim")
		expect(5*time.Second, route.Suspect)
		expect(5*time.Second, route.Up)
		if m, _ := clusters["a@sim"].Member("c@sim"); m.Via != "b@sim" || !m.Usable() {
			t.Errorf("c is up, and a sees %+v", m)
		}
		sim.HealAll()
		for begin := time.Now(); ; <-time.After(time.Millisecond) {
			if m, _ := clusters["a@sim"].Member("c@sim"); m.Reach == cluster.Reachable {
				break
			} else if time.Since(begin) > time.Minute {
				t.Fatalf("the cut is over, and a sees %+v", m)
			}
		}
		expect(time.Second, route.Up)
		version := nodes.Version()
		sim.Isolate("c@sim")
		expect(30*time.Second, route.Suspect)
		if nodes.Version() == version {
			t.Error("the version is the same")
		}
		sim.HealAll()
		expect(60*time.Second, route.Up)
		close(hold)
		if err := c.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		sim.Kill("c@sim")
		expect(5 * time.Second)
	})
}
