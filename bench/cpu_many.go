// SPDX-License-Identifier: Apache-2.0

package main

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	crowdSize = 1000
	// A turn takes about 50 ms on a CPU of 2 GHz.
	partsPerTurn = 20
	stepsPerPart = 1_000_000
)

// crowdTests has far more computing servers than CPUs, alongside a timer and a sleep of about 20 ms.
func crowdTests() []*test {
	t := &test{row: "9", name: "cpu-1000", title: "1000 computing servers, 50 ms a handler", n: 5, seconds: true,
		module: "busy", function: "crowd", erlArgs: []string{"+S", "2", "-servers", strconv.Itoa(crowdSize)}}
	t.figures = []figure{
		{key: "timer_p50", label: "timer late, p50", unit: "ms", lower: true},
		{key: "timer_p99", label: "timer late, p99", unit: "ms", lower: true},
		{key: "sleep_p50", label: "a goroutine's sleep late, p50", unit: "ms", lower: true},
		{key: "sleep_p99", label: "a goroutine's sleep late, p99", unit: "ms", lower: true},
		{key: "turns", label: "most turns at once", unit: "turns", lower: true},
	}
	t.client[ours] = crowdServers
	t.client[plain] = crowdGoroutines
	return []*test{t}
}

// A crowd counts the turns that are in progress.
type crowd struct {
	*window
	running, most atomic.Int64
}

// turn computes for about 50 ms. It returns early when the window closes, because up to 1,000 turns are then
// unfinished.
func (c *crowd) turn() {
	running := c.running.Add(1)
	defer c.running.Add(-1)
	for most := c.most.Load(); running > most; most = c.most.Load() {
		c.most.CompareAndSwap(most, running)
	}
	x := uint64(1)
	for i := 0; i < partsPerTurn && !c.over(); i++ {
		x = xorshift(x, stepsPerPart)
	}
}

// A crowdMember is a server that always has another turn to run.
type crowdMember struct {
	crowd *crowd
	me    banyan.Ref[*crowdMember]
}

type crowdTurn struct{}

// Cast computes, and casts the next turn.
func (crowdTurn) Cast(m *crowdMember, self *banyan.Self) error {
	if m.crowd.over() {
		return nil
	}
	m.crowd.turn()
	return banyan.Cast(self, m.me, crowdTurn{})
}

// A probe measures how late a series of waits ends. It belongs to one process or goroutine, which sends the result to
// done.
type probe struct {
	w    *window
	due  time.Time
	late latencies
	done chan latencies
}

func newProbe(w *window) *probe { return &probe{w: w, due: time.Now(), done: make(chan latencies, 1)} }

// next records the wait that has just ended, and reports whether another should begin. Waits that end during the
// warm-up do not count. The last wait counts until the window closes, so that a starved probe also has a result.
func (p *probe) next() bool {
	now := time.Now()
	if now.After(p.w.to) {
		last := max(p.w.to.Sub(p.due), 0)
		p.done <- append(p.late, last).everyBeat()
		return false
	}
	if now.After(p.w.from) {
		p.late = append(p.late, now.Sub(p.due))
	}
	// A fixed wait would synchronize with Go's preemption, which also has a period of 20 ms.
	p.due = now.Add(beatEvery/2 + rand.N(beatEvery))
	return true
}

// sleep runs the probe in a goroutine.
func (p *probe) sleep() {
	for p.next() {
		time.Sleep(time.Until(p.due))
	}
}

type probeTick struct{}

// Cast runs the probe in a server.
func (probeTick) Cast(p *probe, self *banyan.Self) error {
	if p.next() {
		banyan.CastAfter(self, time.Until(p.due), probeTick{})
	}
	return nil
}

func crowdServers(b *bench) {
	runtime.GOMAXPROCS(2)
	n, ctx := b.local()
	c := &crowd{window: b.newWindow(0)}
	members := make([]*crowdMember, crowdSize)
	for i := range members {
		members[i] = &crowdMember{crowd: c}
		members[i].me = spawn(b, n, members[i])
	}
	timer := newProbe(c.window)
	cast(b, ctx, spawn(b, n, timer), probeTick{})
	sleeper := newProbe(c.window)
	go sleeper.sleep()
	time.Sleep(5 * beatEvery) // so that both probes have started
	for _, m := range members {
		cast(b, ctx, m.me, crowdTurn{})
	}
	(<-timer.done).report(b, "timer_", time.Millisecond)
	(<-sleeper.done).report(b, "sleep_", time.Millisecond)
	b.figure("turns", float64(c.most.Load()))
}

func crowdGoroutines(b *bench) {
	runtime.GOMAXPROCS(2)
	c := &crowd{window: b.newWindow(0)}
	sleeper := newProbe(c.window)
	go sleeper.sleep()
	time.Sleep(5 * beatEvery) // so that the probe has started
	for range crowdSize {
		go func() {
			for !c.over() {
				c.turn()
			}
		}()
	}
	late := <-sleeper.done
	late.report(b, "timer_", time.Millisecond) // a sleep is a goroutine's timer
	late.report(b, "sleep_", time.Millisecond)
	b.figure("turns", float64(c.most.Load()))
}
