// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// These tests are modeled on public bug reports of Horde, Swarm, syn, Akka and Orleans.

// expectAgreement checks that count keys run, each once, and that every node lists these processes and no others.
func (w *world) expectAgreement(count int) {
	w.t.Helper()
	placement := w.placement(count)
	for _, name := range w.names() {
		list, err := w.jobs.List(w.on(name))
		w.check(err)
		listed := map[string]banyan.Atom{}
		for _, e := range list {
			listed[e.Key] = e.PID.Node
		}
		if !maps.Equal(listed, placement) {
			w.t.Fatalf("%s lists %v, want %v", name, listed, placement)
		}
	}
}

// expectVersion checks the arguments of the process that each node reaches for a key.
func (w *world) expectVersion(key string, version int) {
	w.t.Helper()
	for _, name := range w.names() {
		got, err := banyan.Call(w.on(name), w.jobs.Of(key), describe{})
		if err != nil || got.Args.Version != version {
			w.t.Fatalf("%s calls %s: got %v, %v, want version %d", name, key, got, err, version)
		}
	}
}

// fillLarge is fill with 50 kB of arguments for each key.
func (w *world) fillLarge(count int) {
	w.t.Helper()
	all := map[string]job{}
	for i := range count {
		all[fmt.Sprint("k", i)] = job{Tags: map[string]string{"text": strings.Repeat("x", 50_000)}}
	}
	w.check(w.jobs.Sync(w.on(w.names()[0]), loadOf(all)))
}

// occupy keeps the processes of fill busy.
func (w *world) occupy(count int, d time.Duration) {
	w.t.Helper()
	for i := range count {
		w.check(banyan.Cast(w.on(w.names()[0]), w.jobs.Of(fmt.Sprint("k", i)), work{For: d}))
	}
	pass(20 * time.Millisecond)
}

// A deployment replaces every node twice, under new names and without a pause. Keys change between its steps.
func TestReportedRollingDeployWithNewNames(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		for i := range 6 {
			oldest, name := w.names()[0], fmt.Sprintf("n%d@sim", i)
			w.join(name)
			w.check(w.leave(oldest))
			w.check(w.jobs.Remove(w.on(name), fmt.Sprint("k", i)))
			w.check(w.jobs.Add(w.on(name), fmt.Sprint("new", i), job{}))
		}
		pass(2 * time.Second)
		w.expectAgreement(30)
		w.expectNoOverlap()
	})
}

// The only node drains as soon as the supervisor of its replacement has started.
func TestReportedOnlyNodeIsReplaced(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(20)
		w.join("b@sim")
		w.check(w.leave("a@sim"))
		pass(10 * time.Second)
		w.expectAgreement(20)
		w.expectNoOverlap()
	})
}

// Four of five nodes drain together. The last one must not take that for the loss of a majority.
func TestReportedScaleDownToOneNode(t *testing.T) {
	simulate(t, 1, five, func(w *world) {
		w.fill(50)
		var drains sync.WaitGroup
		for _, name := range five[:4] {
			m := w.nodes[name]
			drains.Go(func() {
				if err := m.members.Drain(m.ctx); err != nil {
					w.t.Error(err)
				}
			})
		}
		drains.Wait()
		for _, name := range five[:4] {
			w.kill(name)
		}
		pass(2 * time.Second)
		w.check(w.jobs.Add(w.on("e@sim"), "new", job{}))
		pass(time.Second)
		w.expectAgreement(51)
		w.expectNoOverlap()
	})
}

// Eight nodes start their rosters in the same instant, and each loads the same keys. One removal then has to undo
// the writes of all.
func TestReportedNodesStartAtOnce(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		for i := range 8 {
			w.joinWithoutRoster(fmt.Sprintf("n%d@sim", i))
		}
		pass(2 * time.Second)
		all := map[string]job{}
		for i := range 40 {
			all[fmt.Sprint("k", i)] = job{}
		}
		var syncs sync.WaitGroup
		for _, m := range w.nodes {
			w.startRoster(m, w.jobs.Spec())
			syncs.Go(func() {
				if err := w.jobs.Sync(m.ctx, loadOf(all)); err != nil {
					w.t.Error(err)
				}
			})
		}
		syncs.Wait()
		w.check(w.jobs.Remove(w.on("n0@sim"), "k0"))
		pass(2 * time.Second)
		w.expectAgreement(39)
		w.expectNoOverlap()
	})
}

// Both halves of a partition run all keys and change them. The heal must not stop both copies of a key, keep both, or
// bring back a removed key.
func TestReportedEvenSplitHeals(t *testing.T) {
	simulate(t, 1, five[:4], func(w *world) {
		w.fill(20)
		for _, left := range five[:2] {
			for _, right := range five[2:4] {
				w.sim.Partition(left, right)
			}
		}
		pass(10 * time.Second)
		left, right := w.on("a@sim"), w.on("c@sim")
		w.check(w.jobs.Remove(left, "k0"))
		w.check(w.jobs.Remove(right, "k1"))
		w.check(w.jobs.Remove(left, "k2"))
		w.check(w.jobs.Remove(right, "k2"))
		w.check(w.jobs.Add(right, "k2", job{Version: 2}))
		w.check(w.jobs.Add(left, "both", job{Version: 1}))
		w.check(w.jobs.Add(right, "both", job{Version: 2}))
		pass(time.Second)
		w.sim.HealAll()
		pass(15 * time.Second)
		w.expectAgreement(19)
		w.expectVersion("k2", 2)
		winner, err := banyan.Call(left, w.jobs.Of("both"), describe{})
		w.check(err)
		w.expectVersion("both", winner.Args.Version)
	}, roster.RunTwiceInPartition())
}

// A node restarts under its name again and again, and dies at different stages of taking back its keys.
func TestReportedCrashLoopUnderOneName(t *testing.T) {
	for name, lose := range map[string]func(*world, string){"kill": (*world).kill, "power": (*world).powerOff} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, three, func(w *world) {
				w.fill(30)
				before := w.placement(30)
				for _, uptime := range []time.Duration{0, 10, 30, 60, 100, 300, 1000, 0} {
					old := w.nodes["a@sim"]
					lose(w, "a@sim")
					// Until the old node has stopped, it could dial from the revived host.
					pass(time.Millisecond)
					_ = old.node.Stop(context.Background()) // its result does not matter
					w.join("a@sim")
					pass(uptime * time.Millisecond)
				}
				pass(10 * time.Second)
				w.expectAgreement(30)
				w.expectNoOverlap()
				if !maps.Equal(w.placement(30), before) {
					w.t.Error("the keys have not returned to their nodes")
				}
			})
		})
	}
}

// Most nodes die at once, and their replacements have other names. No operator forgets the old ones. A loss of power
// looks like a partition, so that takes the option.
func TestReportedMajorityIsReplacedByNewNames(t *testing.T) {
	replace := func(lose func(*world, string), opts ...supervisor.ChildOption) {
		simulate(t, 1, three, func(w *world) {
			w.fill(30)
			lose(w, "a@sim")
			lose(w, "b@sim")
			pass(5 * time.Second)
			w.join("d@sim")
			w.join("e@sim")
			pass(10 * time.Second)
			w.expectAgreement(30)
			w.expectNoOverlap()
		}, opts...)
	}
	replace((*world).kill)
	replace((*world).powerOff, roster.RunTwiceInPartition())
}

// A node dies in the middle of a handover, while the old processes are still busy.
func TestReportedNodeDiesDuringHandover(t *testing.T) {
	for role, victim := range map[string]string{"source": "a@sim", "target": "d@sim"} {
		t.Run(role, func(t *testing.T) {
			simulate(t, 1, three, func(w *world) {
				w.fill(40)
				w.occupy(40, 3*time.Second)
				w.join("d@sim")
				pass(time.Second)
				list, err := w.jobs.List(w.on("d@sim"))
				if err != nil || len(list) != 40 || w.startsOn("d@sim") > 0 {
					w.t.Fatalf("d is not waiting for its keys: it knows %d, %v", len(list), err)
				}
				w.powerOff(victim)
				pass(5 * time.Second)
				w.expectAgreement(40)
				w.expectNoOverlap()
			})
		})
	}
}

// A key is removed and added again while its last process is starting, busy or idle. No call may reach old arguments.
func TestReportedKeyIsReusedAtOnce(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(*banyan.Self, string) error {
			pass(200 * time.Millisecond)
			return nil
		})
		for version := range 12 {
			ctx := w.on(three[version/4])
			w.check(w.jobs.Add(ctx, "k0", job{Version: version}))
			if version%3 > 0 {
				w.expectVersion("k0", version)
			}
			if version%3 == 2 {
				w.occupy(1, time.Second)
			}
			w.check(w.jobs.Remove(ctx, "k0"))
			_, err := banyan.Call(w.on("c@sim"), w.jobs.Of("k0"), describe{})
			expectIs(w.t, err, roster.ErrNotFound)
		}
		pass(3 * time.Second)
		w.expectAgreement(0)
		w.expectNoOverlap()
	})
}

// A stopped roster keeps a copy of the keys. That copy must not undo what has changed since, even if the nodes that
// made the changes are gone.
func TestReportedStaleCopyResurrectsNothing(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(20)
		a := w.nodes["a@sim"]
		w.check(supervisor.TerminateChild(a.ctx, a.top, "jobs"))
		w.check(w.jobs.Sync(w.on("b@sim"), loadOf(map[string]job{"k0": {Version: 1}, "k1": {}})))
		w.join("d@sim")
		pass(2 * time.Second)
		w.check(w.leave("b@sim"))
		w.check(w.leave("c@sim"))
		starts := w.startsOn("a@sim")
		_, err := supervisor.RestartChild(a.ctx, a.top, "jobs")
		w.check(err)
		pass(2 * time.Second)
		w.expectAgreement(2)
		w.expectVersion("k0", 1)
		if n := w.startsOn("a@sim") - starts; n != w.runningOn("a@sim") {
			w.t.Errorf("a has started %d processes for %d keys", n, w.runningOn("a@sim"))
		}
	})
}

// Each constructor adds the next key of a chain and calls it, and the last one removes a key. Then they all run again
// during a drain.
func TestReportedConstructorsUseTheRoster(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		const last = 12
		w.check(w.jobs.Add(w.on("a@sim"), "once", job{}))
		w.expectVersion("once", 0)
		w.setConstructor(func(self *banyan.Self, key string) error {
			if len(key) == last {
				_ = w.jobs.Remove(self, "once") // it is gone after the first start
				return nil
			}
			if err := w.jobs.Add(self, key+"x", job{}); err != nil {
				expectIs(w.t, err, roster.ErrExists)
			}
			_, err := banyan.Call(self, w.jobs.Of(key+"x"), describe{})
			if err != nil {
				w.t.Error(err)
			}
			return err
		})
		w.check(w.jobs.Add(w.on("a@sim"), "x", job{}))
		w.expectVersion("x", 0)
		w.check(w.leave("a@sim"))
		pass(2 * time.Second)
		w.expectAgreement(last)
		w.expectNoOverlap()
	})
}

// A node joins over connections on which the whole state takes longer than the silence that makes a node missing.
func TestReportedLargeStateOnSlowNetwork(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fillLarge(40)
		d := w.joinWithoutRoster("d@sim")
		pass(2 * time.Second)
		for _, name := range three {
			w.sim.Bandwidth(name, "d@sim", time.Millisecond, 5*time.Millisecond, 250_000)
			w.sim.Bandwidth("d@sim", name, time.Millisecond, 5*time.Millisecond, 250_000)
		}
		w.startRoster(d, w.jobs.Spec())
		pass(time.Minute)
		w.expectAgreement(40)
		w.expectNoOverlap()
		if w.runningOn("d@sim") == 0 {
			w.t.Error("the new node has no keys")
		}
	})
}

// The connections of one node are reset again and again, while all nodes stay healthy.
func TestReportedFlappingConnections(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		for i := range 10 {
			w.sim.Reset("a@sim", three[1+i%2])
			w.check(w.jobs.Add(w.on("a@sim"), fmt.Sprint("new", i), job{}))
			pass(300 * time.Millisecond)
		}
		pass(5 * time.Second)
		w.expectAgreement(40)
		w.expectNoOverlap()
		if n := w.startsOn("a@sim") + w.startsOn("b@sim") + w.startsOn("c@sim"); n != 40 {
			w.t.Errorf("%d starts for 40 keys", n)
		}
	})
}

// relay is a process whose Terminate calls another key.
type relay struct{ terminate func(*banyan.Self) }

func (p *relay) Terminate(self *banyan.Self, _ error) { p.terminate(self) }

type relayPing struct{}

func (relayPing) Call(*relay, *banyan.Self) (bool, error) { return true, nil }

func init() { banyan.RegisterCall[relayPing]("%relay_ping") }

// Processes that leave a node together call each other from Terminate, in a chain. Each call has to reach a successor
// while the caller is still stopping.
func TestReportedTerminateCallsMovingKey(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		var draining atomic.Bool
		var answered atomic.Int64
		var relays *roster.Roster[*relay, int]
		relays = roster.New("relays", func(_ context.Context, _ *banyan.Self, _ string, i int) (*relay, error) {
			return &relay{func(self *banyan.Self) {
				if i == 0 || !draining.Load() {
					return
				}
				ctx := self.Node().Context(context.Background())
				if _, err := banyan.Call(ctx, relays.Of(fmt.Sprint(i-1)), relayPing{}); err != nil {
					w.t.Error(err)
					return
				}
				answered.Add(1)
			}}, nil
		})
		for _, name := range three[:2] {
			w.startRoster(w.joinWithoutRoster(name), relays.Spec())
		}
		pass(3 * time.Second)
		for i := range 20 {
			w.check(relays.Add(w.on("a@sim"), fmt.Sprint(i), i))
		}
		pass(time.Second)
		draining.Store(true)
		w.check(w.leave("a@sim"))
		draining.Store(false)
		if answered.Load() == 0 {
			w.t.Error("no call was answered")
		}
	})
}

// The only node drains while it is still sending the keys to its replacement.
func TestReportedDrainDuringFirstTransfer(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fillLarge(40)
		b := w.joinWithoutRoster("b@sim")
		pass(2 * time.Second)
		w.sim.Bandwidth("a@sim", "b@sim", time.Millisecond, 5*time.Millisecond, 1_000_000)
		w.startRoster(b, w.jobs.Spec())
		w.check(w.leave("a@sim"))
		pass(10 * time.Second)
		w.expectAgreement(40)
	})
}

// More constructors than a node runs at once add and call one key of the same roster.
func TestReportedConstructorsWaitForOneKey(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		var failures atomic.Int64
		w.setConstructor(func(self *banyan.Self, key string) error {
			if key == "config" {
				return nil
			}
			_ = w.jobs.Add(self, "config", job{}) // all but one find that it exists
			_, err := banyan.Call(self, w.jobs.Of("config"), describe{})
			if err != nil {
				failures.Add(1)
			}
			return err
		})
		all := map[string]job{}
		for i := range 1100 {
			all[fmt.Sprint("k", i)] = job{}
		}
		w.check(w.jobs.Sync(w.on("a@sim"), loadOf(all)))
		pass(3 * time.Second)
		w.expectAgreement(1101)
		if failures.Load() > 0 {
			w.t.Errorf("%d constructors have failed", failures.Load())
		}
	})
}

// A node drains while its constructors wait for a service that only it cannot reach.
func TestReportedDrainWithBlockedConstructors(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(self *banyan.Self, _ string) error {
			if self.Node().Name() != "a@sim" {
				return nil
			}
			<-self.Done()
			return self.Err()
		})
		w.fill(30)
		began := time.Now()
		err := w.leave("a@sim")
		if err != nil {
			w.t.Errorf("after %v: %v", time.Since(began), err)
		}
		pass(time.Second)
		w.expectAgreement(30)
	})
}

// A node restarts under its name again and again, often before the others have noticed that it was gone.
func TestReportedRestartNextToKilledNode(t *testing.T) {
	for name, lose := range map[string]func(*world, string){"kill": (*world).kill, "power": (*world).powerOff} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, three, func(w *world) {
				w.fill(30)
				before := w.placement(30)
				for _, uptime := range []time.Duration{0, 10, 30, 60, 100, 300, 1000, 0} {
					lose(w, "a@sim")
					w.join("a@sim")
					pass(uptime * time.Millisecond)
				}
				pass(10 * time.Second)
				w.expectAgreement(30)
				w.expectNoOverlap()
				if !maps.Equal(w.placement(30), before) {
					w.t.Error("the keys have not returned to their nodes")
				}
			})
		})
	}
}
