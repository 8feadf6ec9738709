// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/internal/pace"
)

// TestStartWaitsForEachClient checks that a node that joins starts no process before each client of its peer has
// connected. A broadcast would miss the others.
func TestStartWaitsForEachClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("old@sim", "new@sim"))
		address := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
		start := func(name string) (*Gateway, *cluster.Cluster) {
			g, err := Start(Host{Node: sim.Node(name)}, nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			c, err := cluster.Start(t.Context(), sim.Node(name), cluster.Config{
				Secret: "secret", Listen: address(name), Network: sim.Host(name),
				Discovery: []cluster.Discovery{discover.Static(address("old@sim"))},
			})
			if err != nil {
				t.Fatal(err)
			}
			return g, c
		}
		peer, _ := start("old@sim")
		joining, members := start("new@sim")
		clients := []gatewayClient{
			{Client: banyan.PID{Node: "web1@h", ID: 1, Creation: 1}, Discovers: true},
			{Client: banyan.PID{Node: "web2@h", ID: 1, Creation: 1}, Discovers: true},
		}
		for _, client := range clients {
			peer.clients.hear(client, time.Now())
		}
		started := make(chan struct{})
		go func() {
			defer close(started)
			joining.AwaitClients(sim.Node("new@sim").Context(t.Context()), members)
		}()
		for i, client := range clients {
			<-time.After(clientWait / 5)
			if pace.Closed(started) {
				t.Fatalf("the node has started with %d of %d clients", i, len(clients))
			}
			joining.clients.hear(client, time.Now())
		}
		<-time.After(clientWait / 5)
		if !pace.Closed(started) {
			t.Error("the node still waits, although all clients have connected")
		}
		<-started
	})
}
