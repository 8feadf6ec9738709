// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	normalClients = 100
	recoveryTime  = 5 * time.Second
)

// TestBurst adds clients to a normal load for a while.
func TestBurst(t *testing.T) {
	for _, setting := range []struct {
		cores   float64
		clients int
		proxy   bool
	}{{0.25, 5000, false}, {0.05, 500, false}, {0.25, 5000, true}} {
		t.Run(fmt.Sprintf("%d clients, %v cores, proxy %v", setting.clients, setting.cores, setting.proxy), func(t *testing.T) {
			c := startCluster(t)
			if setting.proxy {
				c.startProxy(setting.clients)
			}
			c.measure(10, 3*time.Second) // the shards start
			c.limit(setting.cores)
			normal := c.measure(normalClients, 15*time.Second)

			steady := c.load(normalClients, c.Nodes...)
			extra := c.load(setting.clients-normalClients, c.Nodes...)
			pass(*burstTime)
			extra.stop()
			pass(3 * recoveryTime)
			steady.stop()

			ofSteady := steady.Between(0, *burstTime)
			ofExtra := extra.Between(0, *burstTime)
			after := steady.Between(*burstTime+recoveryTime, *burstTime+3*recoveryTime)
			t.Logf("the first %d clients in the burst: %v", normalClients, ofSteady)
			t.Logf("the others: %v", ofExtra)
			t.Logf("from %v after the burst: %v", recoveryTime, after)
			if during := ofSteady.PerSecond + ofExtra.PerSecond; during < normal.PerSecond/2 {
				t.Errorf("%.0f writes/s in the burst, and %.0f before", during, normal.PerSecond)
			}
			if len(after.Failures) > 0 || after.PerSecond == 0 || after.P50 > 2*normal.P50 {
				t.Error("the latency is not back to normal")
			}
			// The last requests of the burst may finish late. No new request may wait behind them.
			fresh := steady.Within(*burstTime+recoveryTime, *burstTime+3*recoveryTime)
			t.Logf("without the requests that were sent earlier: %v", fresh)
			if fresh.P99 > 3*normal.P99 {
				t.Error("the tail latency is not back to normal")
			}
			c.expectIntact()
		})
	}
}

// TestHandlersThatOnlyCompute overloads idle nodes with requests of which hardly any are in progress at a time.
func TestHandlersThatOnlyCompute(t *testing.T) {
	c := startCluster(t)
	c.measure(10, 3*time.Second)
	c.limit(0.25)
	c.route = "hashes"
	for range 3 {
		pass(8 * time.Second) // the pressure falls
		if r := c.measure(900, 7*time.Second); r.PerSecond == 0 {
			t.Error("nothing was served")
		}
	}
	c.expectIntact()
}

// TestGrowth doubles a cluster that is saturated, but refuses nothing.
func TestGrowth(t *testing.T) {
	const cores, clients = 0.25, 500
	c := startCluster(t)
	c.measure(10, 3*time.Second)
	c.limit(cores)
	l := c.load(clients, c.Nodes...)
	pass(10 * time.Second)
	for range 3 {
		c.Add()
		c.start(c.Nodes[len(c.Nodes)-1])
	}
	c.limit(cores)
	pass(*burstTime)
	l.stop()

	r := l.Since(0)
	t.Log(r)
	if len(r.Failures) > 0 {
		t.Error("requests have failed")
	}
	harness.Check(t, c.Ready(t.Context()))
	for _, n := range c.Nodes[3:] {
		if c.metric(n, "banyan_entity_shards") == 0 {
			t.Errorf("%s has no shard", n.Name)
		}
	}
	if len(c.logged("db: groups split")) == 0 {
		t.Error("the groups have not split")
	}
	c.expectIntact()
}

// TestFailover stops a node of a cluster that is limited, but not saturated, and of one that is.
func TestFailover(t *testing.T) {
	for _, clients := range []int{4, 500} {
		for name, signal := range map[string]syscall.Signal{"killed": syscall.SIGKILL, "frozen": syscall.SIGSTOP} {
			t.Run(fmt.Sprintf("%s, %d clients", name, clients), func(t *testing.T) {
				c := startCluster(t)
				c.measure(10, 5*time.Second)
				c.limit(0.25)
				l := c.load(clients, c.Nodes[:2]...)
				pass(3 * time.Second)
				stopped := l.Elapsed()
				c.Nodes[2].Signal(signal)
				pass(8 * time.Second)
				l.stop()

				r := l.Since(stopped)
				t.Log(r)
				if len(r.Failures) > 0 || r.PerSecond == 0 { // a call has five seconds
					t.Error("requests have failed")
				}
			})
		}
	}
}

// TestLongerLease freezes a node for longer than the default lease.
func TestLongerLease(t *testing.T) {
	c := startCluster(t, "BANYAN_LEASE=6s")
	c.measure(10, 5*time.Second)
	c.Nodes[2].Signal(syscall.SIGSTOP)
	pass(3 * time.Second)
	c.Nodes[2].Signal(syscall.SIGCONT)
	if r := c.measure(10, 5*time.Second); len(r.Failures) > 0 {
		t.Error("requests have failed")
	}
	c.expectIntact()
}

// TestLapse freezes all nodes of a saturated cluster for longer than the lease, as a host that is migrated does.
func TestLapse(t *testing.T) {
	c := startCluster(t)
	c.measure(10, 8*time.Second)
	c.limit(0.25)
	l := c.load(500, c.Nodes...)
	pass(3 * time.Second)
	shards := func() (counts []float64) {
		for _, n := range c.Nodes {
			counts = append(counts, c.metric(n, "banyan_entity_shards"))
		}
		return counts
	}
	before := shards()
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		for _, n := range c.Nodes {
			n.Signal(signal)
		}
		pass(2 * time.Second)
	}
	pass(time.Second) // the balancer has not evened anything out yet
	if now := shards(); !slices.Equal(now, before) {
		t.Errorf("the nodes had %v shards, and now have %v", before, now)
	}
	pass(2 * recoveryTime)
	l.stop()

	t.Log("in all:", l.Since(0))
	after := l.Since(l.Elapsed() - recoveryTime)
	t.Log("at the end:", after)
	if len(after.Failures) > 0 || after.PerSecond == 0 {
		t.Error("the cluster has not recovered")
	}
	if lapses := len(c.logged("lease expired")); lapses == 0 || lapses > len(c.Nodes) {
		t.Errorf("%d leases have expired", lapses)
	}
	c.expectNotLogged("level=ERROR|alarm: (crashes|killed|link)")
}
