// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// This file has what happens to the cluster of the bank: see bank_test.go.

type bankEvents struct {
	*bank
	random *rand.Rand
}

// runEvents runs every event of the variant, in random order.
func (b *bank) runEvents(random *rand.Rand) {
	e := bankEvents{b, random}
	events := []func(){e.join, e.move, e.drain, e.abortDrain}
	if b.faults {
		events = append(events, e.reset, e.isolate, e.isolateWhileDraining, e.killProcesses, e.kill, e.kill)
	} else {
		events = append(events, e.move, e.move, e.drain, e.drainTwo)
	}
	random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	for _, event := range events {
		pass(e.upTo(time.Second))
		event()
	}
	pass(time.Second)
}

func (e bankEvents) upTo(d time.Duration) time.Duration {
	return time.Duration(e.random.Int64N(int64(d)))
}

func (e bankEvents) node() string { return e.nodes[e.random.IntN(len(e.nodes))] }

// check reports the error of a move or drain, unless an earlier fault may have caused it.
func (e bankEvents) check(what string, err error) {
	if err != nil && !e.faults {
		e.errorf("%s: %v", what, err)
	} else if err != nil {
		e.logf("%s: %v", what, err)
	}
}

// join adds a node, and waits until shards have begun to move there.
func (e bankEvents) join() {
	name := fmt.Sprintf("n%d@sim", len(e.nodes)+1)
	e.logf("join %s", name)
	e.shop.sim.Start(name)
	e.shop.start(name, e.placed...)
	e.nodes = append(e.nodes, name)
	pass(4 * time.Second)
}

// move moves half of the shards, the treasury and a desk at the same time.
func (e bankEvents) move() {
	from := e.node()
	ctx, cancel := context.WithTimeout(e.context(from), bankCallTime)
	defer cancel()
	names := []string{"treasury", fmt.Sprint("rates/desk/", e.random.IntN(bankDesks))}
	for _, shard := range e.random.Perm(bankShards)[:bankShards/2] {
		names = append(names, fmt.Sprint("account/shard/", shard))
	}
	e.logf("move %v", names)
	var work sync.WaitGroup
	for _, name := range names {
		to, delay := e.node(), e.upTo(50*time.Millisecond)
		work.Go(func() {
			pass(delay)
			//lint:ignore SA1019 Remote.Move would add the commit of an audit record to the schedule
			e.check("move", e.shop.placers[from].Move(ctx, name, banyan.Atom(to)))
		})
	}
	work.Wait()
}

func (e bankEvents) quiesce(node string, timeout time.Duration) error {
	e.logf("drain %s for up to %v", node, timeout)
	ctx, cancel := context.WithTimeout(e.t.Context(), timeout)
	defer cancel()
	return e.shop.members[node].Quiesce(ctx)
}

// undrain also waits until the other nodes know of it: before that they refuse to move anything there.
func (e bankEvents) undrain(node string) {
	e.logf("undrain %s", node)
	if err := e.shop.members[node].Undrain(e.t.Context()); err != nil {
		e.errorf("undrain %s: %v", node, err)
	}
	pass(500 * time.Millisecond)
}

func (e bankEvents) drain() {
	node := e.node()
	e.check("drain "+node, e.quiesce(node, bankCallTime))
	pass(e.upTo(time.Second))
	e.undrain(node)
}

func (e bankEvents) drainTwo() {
	var work sync.WaitGroup
	pair := e.random.Perm(len(e.nodes))[:2]
	for _, i := range pair {
		work.Go(func() { e.check("drain "+e.nodes[i], e.quiesce(e.nodes[i], bankCallTime)) })
		pass(e.upTo(50 * time.Millisecond))
	}
	work.Wait()
	for _, i := range pair {
		e.undrain(e.nodes[i])
	}
}

// abortDrain undrains a node while its shards are leaving.
func (e bankEvents) abortDrain() {
	node := e.node()
	_ = e.quiesce(node, e.upTo(40*time.Millisecond)) // it usually times out
	e.undrain(node)
}

func (e bankEvents) reset() {
	e.logf("reset connections")
	for range 10 {
		pair := e.random.Perm(len(e.nodes))
		e.shop.sim.Reset(e.nodes[pair[0]], e.nodes[pair[1]])
		pass(e.upTo(200 * time.Millisecond))
	}
}

func (e bankEvents) isolate() { e.isolateNode(e.node()) }

// isolateNode looks like a pause to the other nodes: what was sent arrives late, perhaps after the lease has expired.
func (e bankEvents) isolateNode(node string) {
	d := e.upTo(4 * time.Second)
	e.logf("isolate %s for %v", node, d)
	e.shop.sim.Isolate(node)
	pass(d)
	e.shop.sim.HealAll()
}

func (e bankEvents) isolateWhileDraining() {
	node := e.node()
	_ = e.quiesce(node, e.upTo(20*time.Millisecond)) // it usually times out
	e.isolateNode(node)
	e.undrain(node)
}

// killProcesses kills accounts and shards, wherever they run.
func (e bankEvents) killProcesses() {
	e.logf("kill processes")
	for i := range 12 {
		name := "place/account:" + bankSharedKeys[e.random.IntN(len(bankSharedKeys))]
		if i%4 == 0 {
			name = fmt.Sprint("place/account/shard/", e.random.IntN(bankShards))
		}
		for _, node := range e.nodes {
			if pid, ok := e.shop.sim.Node(node).Whereis(banyan.Atom(name)); ok {
				_ = banyan.SendExit(e.context(node), pid, banyan.ErrKill) // it may have exited
			}
		}
		pass(e.upTo(100 * time.Millisecond))
	}
}

// kill kills a node, with or without a reset of its connections, and restarts it.
func (e bankEvents) kill() {
	node, d, silent := e.node(), e.upTo(3*time.Second), e.random.IntN(2) == 0
	e.logf("kill %s for %v (power off: %v)", node, d, silent)
	if silent {
		e.shop.sim.PowerOff(node)
	} else {
		e.shop.sim.Kill(node)
	}
	e.shop.close(node)
	pass(d)
	e.shop.sim.Restart(node)
	e.shop.start(node, e.placed...)
}

// restartAll kills all nodes at once, so that the audit sees only what is on disk.
func (b *bank) restartAll() {
	b.logf("kill all nodes")
	for _, node := range b.nodes {
		b.shop.sim.Kill(node)
	}
	for _, node := range b.nodes {
		b.shop.close(node)
	}
	var work sync.WaitGroup
	for _, node := range b.nodes {
		b.shop.sim.Restart(node)
		work.Go(func() { b.shop.start(node, b.placed...) })
	}
	work.Wait()
}
