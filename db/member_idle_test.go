// SPDX-License-Identifier: Apache-2.0

package db

import (
	"flag"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var idleNodes = flag.Int("idle-nodes", 0, "TestIdleTrafficIsFlat: compare so many nodes with 20, instead of 16 with 11")

// The median node of an idle cluster sends as much in a large cluster as in a small one. It has replicas and a lease,
// and its connections have heartbeats.
func TestIdleTrafficIsFlat(t *testing.T) {
	needs.Time(t)
	small, large := 11, 16
	if *idleNodes > 0 {
		small, large = 20, *idleNodes
	}
	few, many := idleTraffic(t, small), idleTraffic(t, large)
	if many > 1.3*few {
		t.Errorf("a node sends %.1f messages per second among %d, and %.1f among %d", many, large, few, small)
	}
}

func idleTraffic(t *testing.T, nodes int) (perSecond float64) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, nodes, Options{})
		p.opts.Expect = sims(p.names[:3])
		for some := range slices.Chunk(p.names, 10) {
			p.start(some...)
		}
		transport := func(name string) *dist.Transport { return p.sim.Node(name).Transport().(*dist.Transport) }
		for name, d := range p.dbs {
			names, err := StartNames(d, p.sim.Node(name))
			noError(t, err)
			defer names.Close()
			noError(t, transport(name).Beat(250*time.Millisecond))
		}
		p.until(10*time.Minute, "all groups have split and moved", p.caughtUp(levelFor(nodes), 3))
		const window = 20 * time.Second
		time.Sleep(2 * window) //lint:sleep virtual time
		before := map[string]dist.Stats{}
		for _, name := range p.names {
			before[name] = transport(name).Stats()
		}
		time.Sleep(window) //lint:sleep virtual time
		var messages, bytes []float64
		for _, name := range p.names {
			now := transport(name).Stats()
			messages = append(messages, float64(now.Sent-before[name].Sent)/window.Seconds())
			bytes = append(bytes, float64(now.BytesOut-before[name].BytesOut)/window.Seconds())
		}
		slices.Sort(messages)
		slices.Sort(bytes)
		perSecond = messages[nodes/2]
		t.Logf("%d nodes: the median node sends %.1f messages and %.0f bytes per second, the busiest %.1f and %.0f",
			nodes, perSecond, bytes[nodes/2], messages[nodes-1], bytes[nodes-1])
	})
	return perSecond
}
