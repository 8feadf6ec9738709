// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

var (
	three = []string{"a@sim", "b@sim", "c@sim"}
	five  = []string{"a@sim", "b@sim", "c@sim", "d@sim", "e@sim"}
)

func TestJoinMovesOnlyTheNewShare(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(400)
		before := w.placement(400)
		w.join("d@sim")
		pass(2 * time.Second)
		for key, node := range w.placement(400) {
			if node != before[key] && node != "d@sim" {
				w.t.Errorf("%s moved from %s to %s", key, before[key], node)
			}
		}
		for _, name := range w.names() {
			if n := w.runningOn(name); n < 70 || n > 130 {
				w.t.Errorf("%s runs %d of 400 keys", name, n)
			}
		}
		if w.startsOn("d@sim") != w.runningOn("d@sim") {
			w.t.Errorf("the new node started %d processes for %d keys", w.startsOn("d@sim"), w.runningOn("d@sim"))
		}
		w.expectNoOverlap()
	})
}

func TestSurvivesTheLossOfEachNodeInTurn(t *testing.T) {
	for name, lose := range map[string]func(*world, string){"kill": (*world).kill, "power": (*world).powerOff} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, five, func(w *world) {
				w.fill(100)
				for _, lost := range slices.Backward(five[1:]) { // the lowest name wins the last tie
					before := w.placement(100)
					lose(w, lost)
					if name == "power" { // a silent node gets time to give way
						pass(takeover - 2*time.Second)
					}
					pass(2 * time.Second)
					for key, node := range w.placement(100) {
						if node != before[key] && string(before[key]) != lost {
							w.t.Errorf("%s moved from %s, although %s was lost", key, before[key], lost)
						}
					}
				}
				w.expectNoOverlap()
			})
		})
	}
}

func TestCutOffNodeKeepsOnlyItsKeys(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(90)
		before, starts := w.placement(90), w.startsOn("a@sim")
		stale := w.processesOn("a@sim")
		w.sim.Isolate("a@sim")
		pass(time.Minute)
		if w.startsOn("a@sim") != starts || w.runningOn("a@sim") != starts {
			w.t.Errorf("a had %d keys, has started %d, and runs %d", starts, w.startsOn("a@sim"), w.runningOn("a@sim"))
		}
		if n := w.runningOn("b@sim") + w.runningOn("c@sim"); n != 90 {
			w.t.Errorf("the majority runs %d of 90 keys", n)
		}
		expectError(w.t, w.jobs.Add(w.on("a@sim"), "new", job{}), "banyan node forget")
		if !slices.Contains(w.warnings(), "roster starts no new keys on this node") {
			w.t.Errorf("the log has only %q", w.warnings())
		}
		w.check(w.jobs.Remove(w.on("b@sim"), "k0"))
		delete(before, "k0")

		w.sim.HealAll()
		pass(10 * time.Second)
		if !maps.Equal(w.placement(89), before) {
			w.t.Errorf("the keys have not returned to their nodes")
		}
		w.expectExited(stale)
	}, roster.RunTwiceInPartition())
}

func TestCutOffNodeRestartsItsKeys(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		placement, starts := w.placement(30), w.startsOn("a@sim")
		w.sim.Isolate("a@sim")
		pass(10 * time.Second)
		for key, node := range placement {
			if node == "a@sim" {
				w.check(banyan.Cast(w.on("a@sim"), w.jobs.Of(key), crash{}))
			}
		}
		pass(time.Second)
		if w.startsOn("a@sim") != 2*starts || w.runningOn("a@sim") != starts {
			w.t.Errorf("a had %d keys, has started %d, and runs %d", starts, w.startsOn("a@sim"), w.runningOn("a@sim"))
		}
	}, roster.RunTwiceInPartition())
}

// A node that starts next to a cut-off one must not count the two as a cluster.
func TestNewNodeOnTheMinoritySideTakesNoKeys(t *testing.T) {
	simulate(t, 1, five, func(w *world) {
		w.fill(50)
		w.sim.Isolate("a@sim")
		pass(10 * time.Second)
		w.sim.Start("f@sim")
		w.sim.Kill("f@sim")
		w.started["f@sim"] = true
		for _, name := range five[1:] {
			w.sim.Partition("f@sim", name)
		}
		w.sim.Heal("f@sim", "a@sim")
		w.join("f@sim")
		pass(30 * time.Second)
		if n := w.startsOn("f@sim"); n > 0 {
			w.t.Errorf("it has started %d keys", n)
		}
		w.sim.HealAll()
		pass(10 * time.Second)
		w.placement(50)
	})
}

func TestPartialPartitionMovesNothing(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(60)
		before := w.placement(60)
		w.sim.Partition("a@sim", "b@sim")
		pass(20 * time.Second)
		w.check(w.jobs.Add(w.on("a@sim"), "new", job{}))
		pass(time.Second)
		after := w.placement(61)
		delete(after, "new")
		if !maps.Equal(before, after) {
			w.t.Error("keys have moved")
		}
		w.expectNoOverlap()
	})
}

func TestMinorityTakesOverWhenTheOthersAreForgotten(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		w.powerOff("a@sim")
		w.powerOff("b@sim")
		pass(30 * time.Second)
		w.placement(0)
		w.check(w.nodes["c@sim"].members.Forget("a@sim"))
		w.check(w.nodes["c@sim"].members.Forget("b@sim"))
		pass(time.Second)
		w.placement(30)
	})
}

// Calls and casts continue while every node is restarted, and handlers have a backlog.
func TestRollingRestartLosesNoMessage(t *testing.T) {
	simulate(t, 1, five, func(w *world) {
		w.fill(40)
		ctx := w.on("e@sim")
		var stop atomic.Bool
		var casts atomic.Int64
		var callers sync.WaitGroup
		for i := range 40 {
			callers.Go(func() {
				for to := w.jobs.Of(fmt.Sprint("k", i)); !stop.Load(); {
					for range 3 {
						if err := banyan.Cast(ctx, to, work{For: 40 * time.Millisecond}); err != nil {
							w.t.Error(err)
						}
						casts.Add(1)
					}
					if _, err := banyan.Call(ctx, to, describe{}); err != nil {
						w.t.Error(err)
					}
				}
			})
		}
		for _, name := range five[:4] {
			w.check(w.leave(name))
			w.join(name)
			pass(time.Second)
		}
		stop.Store(true)
		callers.Wait()
		w.placement(40)
		w.expectNoOverlap()
		if int64(w.worked) != casts.Load() {
			w.t.Errorf("%d of %d casts were handled", w.worked, casts.Load())
		}
		for _, warning := range w.warnings() {
			if strings.Contains(warning, "roster") || strings.Contains(warning, "process") {
				w.t.Errorf("the log has %q", warning)
			}
		}
	})
}

func TestQuiesceHandsOverAndUndrainTakesBack(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(60)
		before := w.placement(60)
		a := w.nodes["a@sim"]
		w.check(a.members.Quiesce(a.ctx))
		if n := w.runningOn("a@sim"); n > 0 {
			w.t.Errorf("%d keys are left", n)
		}
		w.check(a.members.Undrain(a.ctx))
		pass(time.Second)
		if !maps.Equal(w.placement(60), before) {
			w.t.Error("the keys have not returned")
		}
		w.expectNoOverlap()
	})
}

func TestAllNodesCanDrainAtOnce(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(60)
		var drains sync.WaitGroup
		for _, m := range w.nodes {
			drains.Go(func() {
				if err := m.members.Drain(m.ctx); err != nil {
					w.t.Error(err)
				}
			})
		}
		drains.Wait()
		w.placement(60)
	})
}

func TestKeysSurviveRestartsOfAllAgents(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(60)
		for _, m := range w.nodes {
			w.check(supervisor.TerminateChild(m.ctx, m.top, "jobs"))
		}
		w.placement(0)
		for _, m := range w.nodes {
			_, err := supervisor.RestartChild(m.ctx, m.top, "jobs")
			w.check(err)
		}
		pass(2 * time.Second)
		w.placement(60)
		w.expectNoOverlap()
	})
}

func TestProcessesExitWithKilledAgent(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(self *banyan.Self, _ string) error {
			self.TrapExits(true)
			return nil
		})
		w.fill(60)
		agent, _ := w.nodes["a@sim"].node.Whereis("banyan_roster_jobs")
		w.check(banyan.SendExit(w.on("a@sim"), agent, banyan.ErrKill))
		pass(2 * time.Second)
		w.placement(60)
	})
}

// The writer of a key reaches only one of the others, and dies.
func TestChangeOfDeadWriterSpreads(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.sim.Partition("a@sim", "c@sim")
		if err := w.jobs.Add(banyan.Within(w.on("a@sim"), 100*time.Millisecond), "k", job{}); err == nil {
			w.t.Fatal("Add has not waited for c")
		}
		w.powerOff("a@sim")
		pass(10 * time.Second)
		_, err := banyan.Call(w.on("c@sim"), w.jobs.Of("k"), describe{})
		w.check(err)
	})
}

func TestSlowStopWithoutDrainRunsNoKeyTwice(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		a := w.nodes["a@sim"]
		for i := range 30 {
			w.check(w.jobs.Add(a.ctx, fmt.Sprint("k", i), job{Cleanup: time.Duration(i%2) * 15 * time.Second}))
		}
		pass(time.Second)
		var stop sync.WaitGroup
		stop.Go(func() { w.check(supervisor.Stop(a.ctx, a.top, nil)) })
		pass(time.Second)
		w.check(w.jobs.Add(w.on("b@sim"), "new", job{}))
		pass(time.Second)
		w.placement(31)
		w.check(w.jobs.Add(a.ctx, "during", job{}))
		stop.Wait()
		expectError(w.t, w.jobs.Add(a.ctx, "late", job{}), "has stopped on this node")
		pass(time.Second)
		w.placement(32)
		w.expectNoOverlap()
		w.check(w.jobs.Sync(w.on("b@sim"), loadOf(nil)))
		pass(20 * time.Second)
	}, supervisor.Shutdown(20*time.Second))
}

func TestMinorityKeepsRestartingAFailingKey(t *testing.T) {
	simulate(t, 1, five, func(w *world) {
		w.fill(50)
		placement, count := w.placement(50), w.runningOn("a@sim")
		for _, name := range five[2:] {
			w.sim.Partition("a@sim", name)
			w.sim.Partition("b@sim", name)
		}
		pass(10 * time.Second)
		for range 4 {
			for key, node := range placement {
				if node == "a@sim" {
					w.check(banyan.Cast(w.on("a@sim"), w.jobs.Of(key), crash{}))
				}
			}
			pass(time.Second)
		}
		if w.runningOn("a@sim") != count {
			w.t.Errorf("a runs %d of its %d keys", w.runningOn("a@sim"), count)
		}
	}, roster.RunTwiceInPartition())
}

// All nodes sync a large roster at once, and a node joins over a slow network while the roster keeps changing. That
// must take no longer than a few transfers of one copy.
func TestLargeRosterOnSlowNetwork(t *testing.T) {
	simulate(t, 1, five[:4], func(w *world) {
		all := map[string]job{}
		for i := range 200 {
			all[fmt.Sprint("k", i)] = job{Tags: map[string]string{"text": strings.Repeat("x", 25_000)}}
		}
		var syncs sync.WaitGroup
		for _, m := range w.nodes {
			syncs.Go(func() { w.check(w.jobs.Sync(m.ctx, loadOf(all))) })
		}
		syncs.Wait()
		e := w.joinWithoutRoster("e@sim")
		for _, name := range five[:4] {
			w.sim.Bandwidth(name, "e@sim", time.Millisecond, time.Millisecond, 4<<20)
		}
		w.startRoster(e, w.jobs.Spec())
		for i := range 20 {
			_ = w.jobs.Add(banyan.Within(w.on("a@sim"), 150*time.Millisecond), fmt.Sprint("new", i), job{}) // it waits for e
		}
		pass(2 * time.Second)
		w.placement(220)
		if w.runningOn("e@sim") == 0 {
			w.t.Error("the new node has no keys")
		}
	})
}

func TestStalledAgentDelaysOthersOnlyForAWhile(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		pass(5 * time.Second)
		agent, _ := w.nodes["a@sim"].node.Whereis("banyan_roster_jobs")
		w.check(banyan.Suspend(w.on("a@sim"), agent))
		expectIs(w.t, w.jobs.Add(banyan.Within(w.on("b@sim"), 20*time.Second), "k0", job{}), roster.ErrExists)
		w.check(w.jobs.Add(banyan.Within(w.on("b@sim"), 20*time.Second), "new", job{}))
		_, err := banyan.Call(w.on("c@sim"), w.jobs.Of("new"), describe{})
		w.check(err)
		w.check(banyan.Resume(w.on("a@sim"), agent))
		pass(5 * time.Second)
		w.placement(31)
	})
}

func TestIdleRosterSendsNothing(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		pass(5 * time.Second)
		node := w.nodes["a@sim"].node
		agent, _ := node.Whereis("banyan_roster_jobs")
		before, _ := node.Info(agent)
		pass(time.Minute)
		if after, _ := node.Info(agent); after.Out != before.Out {
			w.t.Errorf("it has sent %d messages", after.Out-before.Out)
		}
	})
}
