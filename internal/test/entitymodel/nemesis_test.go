// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var faults = flag.String("faults", "kill,kill2,power,isolate,cut,drop,reset,slow,drain,move,split,split,add,update,update,clock,clock",
	"the faults to choose from")

// nemesis injects one fault after another.
type nemesis struct {
	*run
	random *rand.Rand
	began  time.Time
	events []string

	members int
	shards  map[string]int
	old     map[int]bool // the nodes that run the older build
}

func newNemesis(r *run) *nemesis {
	return &nemesis{run: r, random: rand.New(rand.NewPCG(r.seed, 99)), began: time.Now(), members: nodes,
		shards: map[string]int{"account": 4, "wallet": 2}, old: map[int]bool{}}
}

func nodeName(i int) string { return fmt.Sprintf("n%d@sim", i) }

func (n *nemesis) pause(ms int) { n.c.Pass(time.Duration(200+n.random.IntN(ms)) * time.Millisecond) }

func (n *nemesis) choose() string {
	list := strings.Split(*faults, ",")
	return list[n.random.IntN(len(list))]
}

func (n *nemesis) step() {
	n.busyUntil.Store(time.Now().Add(1600 * time.Millisecond).UnixNano())
	n.pause(800)
	a := n.random.IntN(n.members)
	n.inject(n.choose(), a, (a+1+n.random.IntN(n.members-1))%n.members)
	n.c.Sim.HealAll()
}

func (n *nemesis) inject(fault string, a, b int) {
	n.events = append(n.events, fmt.Sprintf("%.1f:%s(%d,%d)", time.Since(n.began).Seconds(), fault, a, b))
	c := n.c
	others := func(f func(other string)) {
		for i := range n.members {
			if i != a && (i != b || fault != "cut") {
				f(nodeName(i))
			}
		}
	}
	switch fault {
	case "kill":
		c.Kill(a)
		n.restart(a)
	case "kill2":
		var both sync.WaitGroup
		gap := time.Duration(n.random.IntN(1500)) * time.Millisecond
		both.Go(func() { c.Kill(a); n.restart(a) })
		both.Go(func() { c.Pass(gap); c.Kill(b); n.restart(b) })
		both.Wait()
	case "power":
		c.Sim.Isolate(nodeName(a))
		n.pause(1000)
		c.Kill(a)
		c.Sim.HealAll()
		n.restart(a)
	case "isolate":
		c.Sim.Isolate(nodeName(a))
		n.pause(7000)
	case "cut":
		others(func(other string) {
			c.Sim.Partition(nodeName(a), other)
			c.Sim.Partition(nodeName(b), other)
		})
		n.pause(7000)
	case "drop":
		others(func(other string) {
			if n.random.IntN(3) > 0 {
				c.Sim.Drop(nodeName(a), other)
			}
		})
		n.pause(6000)
	case "reset": // replies are lost for a moment, and then the connection
		for range 8 {
			n.busyUntil.Store(time.Now().Add(time.Second).UnixNano())
			from := n.random.IntN(n.members)
			to := (from + 1 + n.random.IntN(n.members-1)) % n.members
			c.Sim.Drop(nodeName(from), nodeName(to))
			c.Pass(time.Duration(n.random.IntN(500)) * time.Millisecond)
			c.Sim.Reset(nodeName(from), nodeName(to))
			c.Sim.HealAll()
		}
	case "slow":
		others(func(other string) {
			c.Sim.Delay(nodeName(a), other, time.Millisecond, time.Duration(5+n.random.IntN(40))*time.Millisecond)
		})
		n.pause(3000)
	case "drain":
		n.restart(a)
	case "update":
		n.old[a] = !n.old[a]
		n.restart(a)
	case "move":
		ctx, cancel := context.WithTimeout(c.On(a), 5*time.Second)
		defer cancel()
		kind := buildOf(ctx).kind
		_ = kind.Move(ctx, kind.ShardOf(keyName(n.random.IntN(keys))), banyan.Atom(nodeName(a))) // it may fail like any call
	case "add": // the sixth node splits the Raft groups
		if n.members == nodes {
			c.Pass(2 * time.Second)
			c.Add()
			n.members++
		}
	case "split": // another fault follows at once
		if kind := []string{"account", "account", "wallet"}[n.random.IntN(3)]; n.shards[kind] < 32 {
			if _, err := place.At(banyan.Atom(nodeName(b))).Reshard(c.On(b), kind, 2*n.shards[kind]); err == nil {
				n.shards[kind] *= 2
			}
		}
		c.Pass(time.Duration(n.random.IntN(120)) * time.Millisecond)
		if next := n.choose(); next != fault {
			n.inject(next, a, b)
		}
	case "clock": // it jumps, and the node may die before it is corrected
		n.clocks.Set(a, []time.Duration{-time.Hour, -5 * time.Minute, 5 * time.Minute, time.Hour}[n.random.IntN(4)])
		n.pause(5000)
		dies := n.random.IntN(2) == 0
		if dies {
			c.Kill(a)
		}
		if n.clocks.Set(a, 0); dies {
			n.restart(a)
		}
	default:
		n.t.Fatalf("unknown fault %q", fault)
	}
}

func (n *nemesis) restart(node int) {
	b := newer
	if n.old[node] {
		b = older
	}
	if err := update(n.c, node, b); err != nil {
		n.violation(fmt.Sprintf("node %d does not restart: %v", node, err))
	}
}

func update(c *servicetest.Cluster, node int, b *build) (err error) {
	for range 3 {
		if err = c.Update(node, b.kind, wallets, hub, consumer); err == nil {
			break
		}
	}
	return err
}

// restore finishes the rollout.
func (n *nemesis) restore() {
	for node := range n.members {
		if n.old[node] {
			n.old[node] = false
			n.restart(node)
		}
	}
}
