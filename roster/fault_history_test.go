// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// TestFaultHistories runs joins, drains, stops, kills, pauses and partitions on nodes of two builds, while every node
// sends to every key. Mailboxes are full, replies are deferred, and constructors and goroutines are slow. See audit.
func TestFaultHistories(t *testing.T) {
	latencies := []time.Duration{2 * time.Millisecond, 40 * time.Millisecond, 200 * time.Millisecond}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, nil, func(w *world) {
				h := &faultHistory{world: w, r: rand.New(rand.NewPCG(seed, 0)), audit: newAudit(t), latency: latencies[seed%3]}
				h.run()
			})
		})
	}
}

const faultKeys = 6

type faultHistory struct {
	*world
	r       *rand.Rand
	audit   *audit
	latency time.Duration // the longest, between any two nodes
	builds  [2]*roster.Roster[counted, struct{}]
	senders map[string]func() // stops the traffic of a node
}

func (h *faultHistory) run() {
	for build := range h.builds {
		h.builds[build] = roster.OnDemand("counters", func(_ context.Context, self *banyan.Self, key string) (counted, error) {
			return h.audit.construct(self, key, build == 1), nil
		}, time.Hour, supervisor.With(banyan.Mailbox(banyan.Limits{Messages: 6})))
	}
	for range 3 {
		h.add()
	}
	episodes := []func(){h.join, h.drain, h.stop, h.replace, h.crash, h.crashInJoin, h.pause, h.partition}
	for range 4 {
		for len(h.nodes) < 3 { // so that a majority is left
			h.add()
		}
		pass(5 * time.Second)
		h.audit.endEpisode(h.remove)
		h.episode(pick(h.r, episodes))
	}
	h.t.Logf("%d messages were handled, %d refused, and %d are excused", h.audit.handled, h.audit.refused, h.audit.excused)
	if h.audit.refused == 0 || h.audit.handled < 3*h.audit.excused {
		h.t.Error("no mailbox was full, or faults excuse too much")
	}
	for _, m := range h.nodes {
		h.check(supervisor.Stop(m.ctx, m.top, nil, banyan.Timeout(time.Minute)))
	}
	pass(time.Second)
}

func (h *faultHistory) episode(event func()) {
	h.senders = map[string]func(){}
	for _, name := range h.names() {
		h.senders[name] = h.traffic(name)
	}
	pass(2 * time.Second)
	event()
	pass(3 * time.Second)
	for _, stop := range h.senders {
		stop()
	}
	pass(15 * time.Second)
	h.audit.endEpisode(h.remove)
}

func (h *faultHistory) remove(keys []string) {
	for _, key := range keys {
		if err := h.builds[0].Remove(h.on(h.names()[0]), key); !errors.Is(err, roster.ErrNotFound) {
			h.check(err)
		}
	}
	pass(5 * time.Second)
}

func (h *faultHistory) add() string {
	name, build := fmt.Sprintf("n%d@sim", len(h.started)), h.r.IntN(2)
	h.t.Log("join", name, "with build", build)
	m := h.joinWithoutRoster(name)
	for _, other := range h.names() {
		if other != name {
			h.sim.Bandwidth(name, other, h.latency/2, h.latency, 1<<30)
			h.sim.Bandwidth(other, name, h.latency/2, h.latency, 1<<30)
		}
	}
	pass(2 * time.Second) // or else it would start as a cluster of its own
	h.startRoster(m, h.builds[build].Spec())
	return name
}

// traffic sends random messages from a node to each key, until stop is called.
func (h *faultHistory) traffic(node string) (stop func()) {
	var stopped atomic.Bool
	var senders sync.WaitGroup
	ctx := h.on(node)
	for i := range faultKeys {
		r, s := rand.New(rand.NewPCG(h.r.Uint64(), 0)), stream{node, fmt.Sprint("k", i)}
		senders.Go(func() {
			for ; !stopped.Load() && !h.t.Failed(); pass(time.Duration(r.IntN(800)) * time.Millisecond) {
				h.sendAny(ctx, r, s)
			}
		})
	}
	return func() {
		stopped.Store(true)
		senders.Wait()
		pass(2 * h.latency) // a node that is killed loses what it has just sent
	}
}

func (h *faultHistory) sendAny(ctx context.Context, r *rand.Rand, s stream) {
	to, kind := h.builds[0].Of(s.Key), r.IntN(12)
	ctx = banyan.Within(ctx, 30*time.Second)
	if kind < 3 {
		h.audit.send(s, func(number int) error {
			_, err := banyan.Call(ctx, to, numberedCall{numbered{s.Sender, number, 0}, kind == 0})
			return err
		})
		return
	}
	burst, takes := 1, time.Duration(0)
	if kind == 3 {
		burst, takes = 12, 40*time.Millisecond
	}
	for range burst {
		h.audit.send(s, func(number int) error { return banyan.Cast(ctx, to, numbered{s.Sender, number, takes}) })
	}
}

func (h *faultHistory) silence(name string) {
	if stop := h.senders[name]; stop != nil {
		stop()
		delete(h.senders, name)
	}
}

func (h *faultHistory) join() {
	name := h.add()
	h.senders[name] = h.traffic(name)
}

func (h *faultHistory) drain() {
	name := pick(h.r, h.names())
	h.t.Log("drain", name)
	m := h.nodes[name]
	h.check(m.members.Quiesce(banyan.Within(m.ctx, time.Minute)))
	h.silence(name)
	h.check(h.leave(name))
}

// stop is a graceful stop without a drain.
func (h *faultHistory) stop() {
	name := pick(h.r, h.names())
	h.t.Log("stop", name)
	h.silence(name)
	h.check(supervisor.Stop(h.on(name), h.nodes[name].top, nil, banyan.Timeout(time.Minute)))
	pass(2 * h.latency)
	h.kill(name)
}

// replace drains a node while another joins.
func (h *faultHistory) replace() {
	h.join()
	pass(time.Duration(h.r.IntN(1000)) * time.Millisecond)
	h.drain()
}

func (h *faultHistory) crash() {
	name := pick(h.r, h.names())
	h.t.Log("kill", name)
	h.audit.hit(h.nodes[name].node, true)
	h.kill(name)
	h.silence(name)
	pass(10 * time.Second)
}

func (h *faultHistory) crashInJoin() {
	h.join()
	pass(time.Duration(h.r.Int64N(int64(12*h.latency + 100*time.Millisecond))))
	h.crash()
}

// pause suspends the roster's processes on a node, and holds its traffic.
func (h *faultHistory) pause() {
	name := pick(h.r, h.names())
	h.t.Log("pause", name)
	m := h.nodes[name]
	entries, err := h.builds[0].List(m.ctx)
	h.check(err)
	agent, _ := m.node.Whereis("banyan_roster_counters")
	pids := []banyan.PID{agent}
	for _, e := range entries {
		if e.PID.Node == m.node.Name() {
			pids = append(pids, e.PID)
		}
	}
	h.audit.hit(m.node, true)
	h.sim.Isolate(name)
	for _, pid := range pids {
		h.check(banyan.Suspend(m.ctx, pid))
	}
	pass(pick(h.r, []time.Duration{500 * time.Millisecond, 10 * time.Second}))
	for _, pid := range pids {
		h.check(banyan.Resume(m.ctx, pid))
	}
	h.heal(m.node)
}

func (h *faultHistory) partition() {
	name := pick(h.r, h.names())
	h.t.Log("cut off", name)
	h.audit.hit(h.nodes[name].node, false)
	h.sim.Isolate(name)
	pass(pick(h.r, []time.Duration{500 * time.Millisecond, 3 * time.Second, 15 * time.Second}))
	h.heal(h.nodes[name].node)
}

func (h *faultHistory) heal(node *banyan.Node) {
	h.sim.HealAll()
	pass(10 * time.Second)
	h.audit.recovered(node)
}
