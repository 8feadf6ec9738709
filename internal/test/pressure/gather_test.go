// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

const gatheredLine = "gathering saved entities"

// lightLoad makes 300 writes a second to 5,000 keys.
func (c *cluster) lightLoad(nodes ...*harness.Node) *load {
	const clients = 100
	ctx, cancel := context.WithCancel(c.t.Context())
	connections := make([]connection, clients)
	l := &load{soak.Start(ctx, soak.Pace{Clients: clients, Rate: 300}, func(i int) error {
		path := fmt.Sprint("counters/light", rand.IntN(5000))
		return connections[i].post(ctx, nodes[i%len(nodes)].Addr, path, time.Now().Add(*clientTimeout))
	}), cancel}
	c.t.Cleanup(l.stop)
	return l
}

// gather returns the node that holds all entities, once a light load has brought them there.
func (c *cluster) gather() *harness.Node {
	l := c.lightLoad(c.Nodes...)
	harness.Check(c.t, c.Await(c.t.Context(), "the gathering", func(context.Context) error {
		if len(c.logged(gatheredLine)) == 0 {
			return errors.New("no node has logged it")
		}
		return nil
	}))
	pass(5 * time.Second)
	c.expectNoFailure("while it gathers", l.Since(0))
	l.stop()
	return c.Nodes[0]
}

func (c *cluster) expectNoFailure(when string, r soak.Result) {
	c.t.Helper()
	c.t.Logf("%s: %v", when, r)
	if r.Err != nil {
		c.t.Errorf("%s: %v", when, r.Err)
	}
}

// TestGatheredClusterMeetsABurst goes from a light load to more than all nodes can do, from one moment to the next.
func TestGatheredClusterMeetsABurst(t *testing.T) {
	c := startCluster(t)
	c.gather()
	c.limit(0.4)
	burst := c.load(256, c.Nodes...)
	pass(20 * time.Second)
	for from := time.Duration(0); from < 20*time.Second; from += 2 * time.Second {
		c.expectNoFailure(fmt.Sprint("from ", from), burst.Between(from, from+2*time.Second))
	}
	burst.stop()
	gathered, spread := c.logged(gatheredLine), c.logged("spreading entities")
	if len(gathered) != len(c.Nodes) || len(spread) == 0 {
		t.Errorf("the nodes have logged %q and %q", gathered, spread)
	}
	c.expectIntact()
}

func TestFailoverOfTheGatherer(t *testing.T) {
	for _, gathers := range []bool{false, true} {
		t.Run(fmt.Sprint("gathered=", gathers), func(t *testing.T) {
			c := startCluster(t)
			if gathers {
				c.gather()
			}
			l := c.lightLoad(c.Nodes[1:]...)
			pass(10 * time.Second)
			c.Nodes[0].Signal(syscall.SIGKILL)
			pass(10 * time.Second)
			c.expectNoFailure("around the kill", l.Since(9*time.Second))
		})
	}
}
