// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// Faults that overlap, after which clusters of other systems have stayed broken. In the end all use each other.
func TestRecovery(t *testing.T) {
	needs.Time(t)
	const (
		a = "n01@sim"
		b = "n02@sim"
		c = "n03@sim"
		d = "n04@sim"
	)
	lost := func(w *world, name string) {
		w.await(w.c[d], 3*time.Second, name+" unreachable", is(name, cluster.Up, cluster.Unreachable))
	}
	stop := func(w *world, name string) {
		if err := w.sim.Node(name).Stop(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
	}
	restart := func(w *world, names ...string) {
		for _, name := range names {
			w.sim.Restart(name)
			w.start(name)
		}
	}
	for name, happen := range map[string]func(*world){
		"one leaves while another is cut off": func(w *world) {
			w.sim.Isolate(a)
			lost(w, a)
			stop(w, b)
			<-time.After(90 * time.Second) // memberlist has forgotten both
			w.sim.HealAll()
			w.await(w.c[a], settled, "that b has left", is(b, cluster.Left, cluster.Departed))
			w.names = []string{a, c, d}
		},
		"two crash, one is forgotten, both return": func(w *world) {
			w.sim.Kill(a)
			w.sim.Kill(b)
			lost(w, a)
			if err := w.c[d].Forget(a); err != nil {
				w.t.Fatal(err)
			}
			restart(w, b, a)
		},
		"one restarts while another is cut off": func(w *world) {
			w.sim.Isolate(a)
			w.sim.PowerOff(b)
			restart(w, b)
			w.await(w.c[d], settled, "b is back", usable(b, c, d))
			w.sim.HealAll()
		},
		"all seeds leave and form a cluster of their own": func(w *world) {
			for _, name := range []string{a, b, c} {
				stop(w, name)
				w.sim.Kill(name)
			}
			<-time.After(time.Minute)
			restart(w, a, b, c)
		},
		"two swap the addresses of their gossip": func(w *world) {
			for _, name := range []string{a, b} {
				w.sim.Kill(name)
				w.sim.Restart(name)
			}
			for _, pair := range [][2]string{{a, b}, {b, a}} {
				w.change = func(c *cluster.Config) { c.Network, c.Listen = w.sim.Host(pair[1]), w.addr(pair[1]) }
				w.start(pair[0])
			}
		},
		"one sends and hears nothing": func(w *world) {
			for _, name := range []string{b, c, d} {
				w.sim.Drop(name, a)
			}
			w.never(w.c[d], 20*time.Second, func(m cluster.Member) bool { return m.Name != a && !m.Usable() })
			w.sim.HealAll()
		},
		"one has no UDP, and leaves": func(w *world) {
			const e = "n05@sim"
			f := w.startFiltered(e)
			w.awaitAll(settled)
			f.noPackets.Store(true)
			w.never(w.c[d], 10*time.Second, unreachable)
			stop(w, e)
			w.await(w.c[d], settled, "that e has left", is(e, cluster.Left, cluster.Departed))
			w.names = w.names[:4]
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 4)
				w.awaitAll(settled)
				<-time.After(time.Second)
				happen(w)
				w.awaitAll(settled)
			})
		})
	}
}
