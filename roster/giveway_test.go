// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// takeover is enough time to start the keys of a node that has fallen silent.
const takeover = 5 * time.Second

func (w *world) split(left, right []string) {
	for _, a := range left {
		for _, b := range right {
			w.sim.Partition(a, b)
		}
	}
}

// processesOn returns the running processes of some nodes.
func (w *world) processesOn(names ...string) (found []banyan.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, pids := range w.live {
		for _, pid := range pids {
			if slices.Contains(names, string(pid.Node)) {
				found = append(found, pid)
			}
		}
	}
	return found
}

func (w *world) expectExited(pids []banyan.PID) {
	w.t.Helper()
	for _, pid := range w.processesOn(w.names()...) {
		if slices.Contains(pids, pid) {
			w.t.Fatalf("%v has survived its outage", pid)
		}
	}
}

func TestOnlyOneSideOfASplitRuns(t *testing.T) {
	for name, c := range map[string]struct{ winners, losers []string }{
		"one of three": {three[1:], three[:1]},
		"two of five":  {five[2:], five[:2]},
		"one of two":   {five[:1], five[1:2]},
		"two of four":  {[]string{"a@sim", "d@sim"}, five[1:3]},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, slices.Concat(c.winners, c.losers), func(w *world) {
				w.fill(40)
				stale := w.processesOn(c.losers...)
				w.split(c.winners, c.losers)
				pass(takeover)
				w.placement(40)
				if n := len(w.processesOn(c.losers...)); n > 0 {
					w.t.Errorf("the losers run %d keys", n)
				}
				expectError(w.t, w.jobs.Add(w.on(c.losers[0]), "new", job{}), "banyan node forget")
				w.sim.HealAll()
				pass(20 * time.Second)
				w.expectAgreement(40)
				w.expectExited(stale)
				w.expectNoOverlap()
			})
		})
	}
}

func TestNewNodeDoesNotTipAnEvenSplit(t *testing.T) {
	simulate(t, 1, three[:2], func(w *world) {
		w.fill(20)
		w.sim.Partition("a@sim", "b@sim")
		pass(takeover)
		w.sim.Start("c@sim")
		w.sim.Kill("c@sim")
		w.started["c@sim"] = true
		w.sim.Partition("a@sim", "c@sim")
		w.join("c@sim")
		pass(30 * time.Second)
		w.placement(20)
		w.expectNoOverlap()
	})
}

// The higher of two nodes loses a tie, so it must find out that there is none.
func TestSurvivorOfAKilledNodeKeepsItsProcesses(t *testing.T) {
	simulate(t, 1, three[:2], func(w *world) {
		w.fill(20)
		w.kill("a@sim")
		pass(takeover)
		w.placement(20)
		if starts := w.startsOn("b@sim"); starts != 20 {
			w.t.Errorf("b has started %d processes for 20 keys", starts)
		}
	})
}

func TestHigherOfTwoWaitsUntilTheOtherIsKnownToBeDead(t *testing.T) {
	for name, remedy := range map[string]func(*world){
		"forget":  func(w *world) { w.check(w.nodes["b@sim"].members.Forget("a@sim")) },
		"restart": func(w *world) { w.join("a@sim") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, three[:2], func(w *world) {
				w.fill(20)
				w.powerOff("a@sim")
				pass(30 * time.Second)
				w.placement(0)
				remedy(w)
				pass(10 * time.Second)
				w.expectAgreement(20)
			})
		})
	}
}

// A paused node never sees that it is outvoted: its connections are back when its agent continues.
func TestProcessFromBeforeAPauseDoesNotSurvive(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(30)
		stale := w.processesOn("a@sim")
		agent, _ := w.nodes["a@sim"].node.Whereis("banyan_roster_jobs")
		w.check(banyan.Suspend(w.on("a@sim"), agent))
		w.sim.Isolate("a@sim")
		pass(10 * time.Second)
		w.sim.HealAll()
		pass(10 * time.Second)
		w.check(banyan.Resume(w.on("a@sim"), agent))
		pass(100 * time.Millisecond)
		w.expectExited(stale)
		pass(5 * time.Second)
		w.expectAgreement(30)
	})
}

func TestTwoNodesWithoutMembershipSurviveAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes(three[:2]...))
		jobs := roster.New("jobs", func(context.Context, *banyan.Self, string, job) (*worker, error) {
			return &worker{w: &world{live: map[string][]banyan.PID{}}}, nil
		})
		sim.Connect()
		for _, name := range three[:2] {
			if _, err := supervisor.New("top", supervisor.OneForOne, jobs.Spec()).Start(sim.Node(name)); err != nil {
				t.Fatal(err)
			}
		}
		ctx := sim.Node("b@sim").Context(t.Context())
		if err := jobs.Add(ctx, "k", job{}); err != nil {
			t.Fatal(err)
		}
		sim.Kill("a@sim")
		pass(takeover)
		if _, err := banyan.Call(ctx, jobs.Of("k"), describe{}); err != nil {
			t.Error(err)
		}
	})
}

func TestNodeThatRestartsAloneClaimsNothing(t *testing.T) {
	for _, evidence := range []string{"seeds", "shared seeds", "seeds and own announcement", "file", "none"} {
		t.Run(evidence, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "members")
			simulate(t, 1, three[:2], func(w *world) {
				restarted := false
				w.configure = func(c *cluster.Config) {
					switch evidence {
					case "seeds":
						c.Discovery = []cluster.Discovery{discover.Static(w.nodes["a@sim"].members.Addr())}
					case "seeds and own announcement": // as under package boot
						c.Discovery = []cluster.Discovery{discover.Static(w.nodes["a@sim"].members.Addr()), discover.Dir(dir)}
					case "file":
						c.File = file
					}
					if restarted && (evidence == "file" || evidence == "none") {
						c.Discovery = []cluster.Discovery{discover.Static(c.Listen)}
					}
				}
				w.join("c@sim")
				pass(10 * time.Second)
				w.check(w.jobs.Add(w.on("a@sim"), "k", job{Version: 1}))
				w.kill("c@sim")
				pass(3 * time.Second)
				w.sim.Isolate("c@sim")
				restarted = true
				w.join("c@sim")
				err := w.jobs.Add(w.on("c@sim"), "k", job{Version: 2})
				if evidence == "none" { // it cannot be told from a first start
					w.check(err)
				} else {
					expectError(w.t, err, "this node is alone")
					expectIs(w.t, w.jobs.Remove(w.on("c@sim"), "k"), context.DeadlineExceeded)
				}
				w.sim.HealAll()
				pass(40 * time.Second)
				w.expectVersion("k", 1)
			})
		})
	}
}

func TestReplacedProcessCannotRemoveItsKey(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		ctx := w.on("a@sim")
		w.fill(1)
		w.occupy(1, time.Second)
		w.check(banyan.Cast(ctx, w.jobs.Of("k0"), finish{}))
		w.check(w.jobs.Remove(ctx, "k0"))
		w.check(w.jobs.Add(ctx, "k0", job{}))
		pass(3 * time.Second)
		w.placement(1)
		w.check(banyan.Cast(ctx, w.jobs.Of("k0"), finish{}))
		pass(time.Second)
		w.placement(0)
	})
}

// finish makes a process remove its own key.
type finish struct{}

func (finish) Cast(p *worker, self *banyan.Self) error {
	if err := p.w.jobs.Remove(self, p.key); !errors.Is(err, roster.ErrNotFound) {
		return err
	}
	return nil
}

func TestKeysStaySpreadIfANodeRestartsDuringAnOutage(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(*banyan.Self, string) error { return errors.New("connection refused") })
		w.fill(90)
		pass(2 * time.Minute)
		w.kill("c@sim")
		pass(time.Second)
		w.join("c@sim")
		pass(30 * time.Second)
		w.setConstructor(nil)
		pass(time.Minute)
		w.placement(90)
		for _, name := range three {
			if n := w.runningOn(name); n > 50 {
				w.t.Errorf("%s runs %d of 90 keys", name, n)
			}
		}
	})
}

func TestOutageWithSeveralErrorsLogsLittle(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.setConstructor(func(_ *banyan.Self, key string) error {
			return fmt.Errorf("lookup %s: no such host", []string{"east", "west"}[key[len(key)-1]%2])
		})
		w.fill(100)
		pass(time.Minute)
		if n := len(w.warnings()); n > 40 {
			w.t.Errorf("%d failures have caused %d log records", w.startsOn("a@sim"), n)
		}
	})
}

func TestSyncSkipsAnInvalidEntry(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(2)
		large := job{Version: 1, Tags: map[string]string{"text": strings.Repeat("x", 70_000)}}
		err := w.jobs.Sync(w.on("a@sim"), loadOf(map[string]job{"k0": large, "new": {}, "other": large}))
		expectIs(w.t, err, banyan.ErrBadArgument)
		expectError(w.t, err, `skipped 2 invalid entries and applied the rest: key "k0"`)
		pass(time.Second)
		w.placement(2)
		w.expectVersion("k0", 0)
		w.expectVersion("new", 0)
	})
}
