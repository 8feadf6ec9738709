// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/health"
)

func expectReady(t *testing.T, h http.Handler, want string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/health/ready", nil))
	if w.Body.String() != want {
		t.Errorf("%d %q, want %q", w.Code, w.Body, want)
	}
}

// join has a node join the cluster of a@sim, from a host.
func join(t *testing.T, sim *banyantest.Sim, n *banyan.Node, host string) *cluster.Cluster {
	t.Helper()
	addr := func(host string) string { return net.JoinHostPort(sim.Host(host).IP().String(), "7946") }
	c, err := cluster.Start(t.Context(), n, cluster.Config{Secret: "secret", Listen: addr(host), Network: sim.Host(host),
		Discovery: []cluster.Discovery{discover.Static(addr("a@sim"))}, NoLinks: true})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A node whose successor has taken its place is out of the cluster, though its program runs on.
func TestReplacedNodeIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "elsewhere@sim"))
		join(t, sim, sim.Node("a@sim"), "a@sim")
		old := join(t, sim, sim.Node("b@sim"), "b@sim")
		h := health.Handler(sim.Node("b@sim"), health.Options{})
		<-time.After(5 * time.Second)
		expectReady(t, h, "ready\n")
		sim.Isolate("b@sim")
		join(t, sim, banyantest.Node(t, banyantest.Called("b@sim"), banyantest.NoLeakCheck()), "elsewhere@sim")
		sim.HealAll()
		<-old.Done()
		expectReady(t, h, "not ready\nnode is no longer a member of its cluster\n")
	})
}
