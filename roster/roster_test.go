// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func expectIs(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func loadOf(all map[string]job) func(context.Context) (map[string]job, error) {
	return func(context.Context) (map[string]job, error) { return all, nil }
}

func TestAnyNodeAddsCallsAndRemoves(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		for i := range 9 {
			key := fmt.Sprint("k", i)
			adder, caller := w.on(three[i%3]), w.on(three[i/3])
			w.check(w.jobs.Add(adder, key, job{Version: i}))
			got, err := banyan.Call(caller, w.jobs.Of(key), describe{})
			if err != nil || got.Args.Version != i {
				w.t.Errorf("got %v, %v", got, err)
			}
			expectIs(w.t, w.jobs.Add(caller, key, job{Version: i}), roster.ErrExists)
			w.check(w.jobs.Remove(caller, key))
			_, err = banyan.Call(adder, w.jobs.Of(key), describe{})
			expectIs(w.t, err, roster.ErrNotFound)
			expectIs(w.t, err, banyan.ErrNotDelivered)
			expectIs(w.t, w.jobs.Remove(adder, key), roster.ErrNotFound)
		}
		pass(time.Second)
		w.placement(0)
	})
}

func TestOneOfConcurrentAddsSucceeds(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		errs := make([]error, len(three))
		var adds sync.WaitGroup
		for i, name := range three {
			adds.Go(func() { errs[i] = w.jobs.Add(w.on(name), "k", job{Version: i}) })
		}
		adds.Wait()
		winner := slices.Index(errs, nil)
		for i, err := range errs {
			if i != winner {
				expectIs(w.t, err, roster.ErrExists)
			}
		}
		pass(time.Second)
		got, err := banyan.Call(w.on("a@sim"), w.jobs.Of("k"), describe{})
		if err != nil || got.Args.Version != winner {
			w.t.Errorf("got %v, %v, want the arguments of node %d", got, err, winner)
		}
		w.expectNoOverlap()
	})
}

func TestSyncChangesOnlyWhatDiffers(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		tags := map[string]string{"a": "1", "b": "2", "c": "3"}
		ctx := w.on("a@sim")
		w.check(w.jobs.Sync(ctx, loadOf(map[string]job{"same": {Version: 1, Tags: tags}, "changed": {}, "removed": {}})))
		pass(time.Second)
		before, err := w.jobs.List(ctx)
		w.check(err)
		for _, name := range three {
			w.check(w.jobs.Sync(w.on(name), loadOf(map[string]job{"same": {Version: 1, Tags: tags}, "changed": {Version: 2}, "added": {}})))
		}
		pass(time.Second)
		after, err := w.jobs.List(ctx)
		w.check(err)
		w.placement(3)
		if after[0].Key != "added" || after[1].Args.Version != 2 || after[1].PID == before[0].PID || after[2].PID != before[2].PID {
			w.t.Errorf("before %v, after %v", before, after)
		}
		w.expectNoOverlap()
	})
}

func TestSlowSyncDoesNotOverwriteLaterOne(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		source := map[string]job{"k": {Version: 1}}
		w.check(w.jobs.Sync(w.on("a@sim"), func(context.Context) (map[string]job, error) {
			read := source
			source = map[string]job{"k": {Version: 2}}
			return read, w.jobs.Sync(w.on("b@sim"), loadOf(source))
		}))
		got, err := banyan.Call(w.on("c@sim"), w.jobs.Of("k"), describe{})
		if err != nil || got.Args.Version != 2 {
			w.t.Errorf("got %v, %v", got, err)
		}
	})
}

// A build that lacks a field of the arguments must not remove it, or the builds would restart the key in turns.
func TestSyncOfOlderBuildKeepsNewFields(t *testing.T) {
	type olderJob struct{ Version int }
	simulate(t, 1, three, func(w *world) {
		older := roster.New("jobs", func(ctx context.Context, self *banyan.Self, key string, j olderJob) (*worker, error) {
			return w.newWorker(ctx, self, key, job{Version: j.Version})
		})
		w.startRoster(w.joinWithoutRoster("d@sim"), older.Spec())
		w.check(w.jobs.Sync(w.on("a@sim"), loadOf(map[string]job{"k": {Version: 1, Tags: map[string]string{"new": "field"}}})))
		w.check(older.Sync(w.on("d@sim"), func(context.Context) (map[string]olderJob, error) {
			return map[string]olderJob{"k": {1}}, nil
		}))
		list, err := w.jobs.List(w.on("a@sim"))
		if err != nil || list[0].Args.Tags["new"] != "field" {
			w.t.Errorf("got %v, %v", list, err)
		}
	})
}

func TestBadInputChangesNothing(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(3)
		ctx := w.on("a@sim")
		large := job{Tags: map[string]string{"text": strings.Repeat("x", 70_000)}}
		tooMany := map[string]job{}
		for i := range 100_001 {
			tooMany[fmt.Sprint(i)] = job{}
		}
		expectError(w.t, w.jobs.Add(ctx, "", job{}), "a key must have 1 to 1024 bytes")
		expectIs(w.t, w.jobs.Add(ctx, strings.Repeat("k", 1025), job{}), banyan.ErrBadArgument)
		expectError(w.t, w.jobs.Add(ctx, "k", large), "the limit is 65536")
		expectIs(w.t, w.jobs.Remove(ctx, ""), banyan.ErrBadArgument)
		expectIs(w.t, banyan.Cast(ctx, w.jobs.Of(""), crash{}), banyan.ErrBadArgument)
		expectIs(w.t, w.jobs.Sync(ctx, loadOf(map[string]job{"k0": {}, "k1": {}, "k2": {}, "": {}})), banyan.ErrBadArgument)
		expectError(w.t, w.jobs.Sync(ctx, loadOf(tooMany)), "it would have 100001 keys")
		expectIs(w.t, w.jobs.Add(context.Background(), "k", job{}), banyan.ErrNoNode)
		pass(time.Second)
		w.placement(3)
	})
}

func TestBadDeclarationFailsAtStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(context.Context, *banyan.Self, string, int) (*worker, error) { return nil, nil }
		withFunc := func(context.Context, *banyan.Self, string, func()) (*worker, error) { return nil, nil }
		for want, spec := range map[string]supervisor.Spec{
			"invalid name":             roster.New(strings.Repeat("n", 300), start).Spec(),
			"call Remove":              roster.New("r", start, supervisor.Transient).Spec(),
			"invalid Backoff":          roster.New("r", start, supervisor.Backoff(0, 0)).Spec(),
			"arguments cannot be sent": roster.New("r", withFunc).Spec(),
		} {
			_, err := supervisor.New("top", supervisor.OneForOne, spec).Start(banyantest.Node(t))
			expectError(t, err, want)
		}
	})
}

func TestNodeWithoutTheDeclaration(t *testing.T) {
	simulate(t, 1, three[:2], func(w *world) {
		w.fill(30)
		c := w.joinWithoutRoster("c@sim")
		pass(15 * time.Second)
		w.fill(60)
		w.placement(60)
		_, err := banyan.Call(c.ctx, w.jobs.Of("k0"), describe{})
		expectError(w.t, err, "add its Spec to a supervisor")
		expectError(w.t, w.jobs.Add(c.ctx, "k", job{}), "add its Spec to a supervisor")
		const want = "node does not run this roster, and gets no keys"
		if got := w.warnings(); !slices.Equal(got, []string{want, want}) {
			w.t.Errorf("the log has %q", got)
		}
		w.startRoster(c, w.jobs.Spec())
		pass(time.Second)
		if w.runningOn("c@sim") == 0 {
			w.t.Error("it has no keys after it has started the roster")
		}
	})
}

func TestKeysLeaveNodeOnWhichTheyKeepFailing(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(self *banyan.Self, _ string) error {
			if self.Node().Name() == "a@sim" {
				panic("the disk is full")
			}
			return nil
		})
		w.fill(60)
		w.placement(60)
		starts := w.startsOn("a@sim")
		w.setConstructor(nil)
		pass(time.Minute)
		if w.runningOn("a@sim") > 0 || w.startsOn("a@sim") != starts || !w.hasWarning("process failed to start") {
			w.t.Errorf("a has tried again, or has not logged its failures: %q", w.warnings())
		}
		pass(10 * time.Minute)
		if w.runningOn("a@sim") != starts/3 {
			w.t.Errorf("%d of %d keys have returned", w.runningOn("a@sim"), starts/3)
		}
		w.expectNoOverlap()
	})
}

func TestKeyThatFailsEverywhereBacksOffAndRecovers(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(10)
		w.setConstructor(func(*banyan.Self, string) error { return errors.New("no such host") })
		ctx := w.on("a@sim")
		w.check(w.jobs.Add(ctx, "bad", job{}))
		_, err := banyan.Call(ctx, w.jobs.Of("bad"), describe{})
		expectError(w.t, err, "no such host")
		pass(time.Minute)
		list, err := w.jobs.List(ctx)
		w.check(err)
		expectError(w.t, list[0].Err, "no such host")
		if starts := w.startsOn("a@sim") + w.startsOn("b@sim") + w.startsOn("c@sim"); starts > 50 {
			w.t.Errorf("%d starts in a minute", starts)
		}
		w.placement(10)
		w.setConstructor(nil)
		pass(13 * time.Second)
		w.placement(11)
	})
}

func TestCrashedProcessRestartsOnItsNode(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.fill(1)
		ctx, node := w.on("a@sim"), w.placement(1)["k0"]
		for range 5 {
			w.check(banyan.Cast(ctx, w.jobs.Of("k0"), crash{}))
			got, err := banyan.Call(ctx, w.jobs.Of("k0"), describe{})
			if err != nil || got.Node != node {
				w.t.Errorf("got %v, %v, want %s", got, err, node)
			}
			pass(11 * time.Second)
		}
	})
}

func TestSlowConstructorsDelayNoOthers(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.setConstructor(func(self *banyan.Self, key string) error {
			if key == "k0" {
				<-self.Done()
				return self.Err()
			}
			pass(time.Second)
			return nil
		})
		w.fill(1500)
		pass(1500 * time.Millisecond)
		w.placement(1499)
		pass(30 * time.Second)
		list, err := w.jobs.List(w.on("a@sim"))
		w.check(err)
		expectError(w.t, list[0].Err, "it has failed on a@sim")
	})
}

func TestProcessThatDoesNotStopIsKilled(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(1)
		ctx := w.on("a@sim")
		old, err := w.jobs.Of("k0").Resolve(ctx)
		w.check(err)
		w.check(banyan.Cast(ctx, old, work{For: 25 * time.Second}))
		w.check(w.jobs.Remove(ctx, "k0"))
		pass(19 * time.Second)
		_, before := w.nodes["a@sim"].node.Info(old.PID())
		pass(3 * time.Second)
		if _, after := w.nodes["a@sim"].node.Info(old.PID()); !before || after {
			w.t.Errorf("alive before its Shutdown: %v, after: %v", before, after)
		}
		pass(5 * time.Second) // the handler returns
	}, supervisor.Shutdown(20*time.Second))
}

func TestFullMailboxFailsAtOnce(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(1)
		w.occupy(1, time.Second) // or else the process may make space just before the last cast
		began := time.Now()
		var err error
		for range 10 {
			err = banyan.Cast(w.on("a@sim"), w.jobs.Of("k0"), work{For: time.Second})
		}
		expectIs(w.t, err, banyan.ErrMailboxFull)
		if waited := time.Since(began); waited >= time.Second {
			w.t.Errorf("the casts have waited for %v of virtual time", waited)
		}
	}, supervisor.With(banyan.Mailbox(banyan.Limits{Messages: 2})))
}

// Tests of users may have connected nodes and no membership.
func TestWithoutMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes(three...))
		jobs := roster.New("jobs", func(_ context.Context, _ *banyan.Self, _ string, _ struct{}) (*worker, error) {
			return &worker{w: &world{live: map[string][]banyan.PID{}}}, nil
		})
		sim.Connect()
		for _, name := range three {
			if _, err := supervisor.New("top", supervisor.OneForOne, jobs.Spec()).Start(sim.Node(name)); err != nil {
				t.Fatal(err)
			}
		}
		ctx := sim.Node("c@sim").Context(context.Background())
		countNodes := func() int {
			pass(3 * time.Second)
			nodes := map[banyan.Atom]bool{}
			for i := range 20 {
				got, err := banyan.Call(ctx, jobs.Of(fmt.Sprint(i)), describe{})
				if err != nil {
					t.Fatal(err)
				}
				nodes[got.Node] = true
			}
			return len(nodes)
		}
		for i := range 20 {
			if err := jobs.Add(ctx, fmt.Sprint(i), struct{}{}); err != nil {
				t.Fatal(err)
			}
		}
		before := countNodes()
		sim.Kill("a@sim")
		if after := countNodes(); before != 3 || after != 2 {
			t.Errorf("the keys ran on %d nodes, and then on %d", before, after)
		}
	})
}

func TestBackoffContinuesAcrossNodes(t *testing.T) {
	simulate(t, 1, five, func(w *world) {
		w.setConstructor(func(*banyan.Self, string) error { return errors.New("no such host") })
		w.fill(1)
		pass(3 * time.Second)
		starts := 0
		for _, name := range five {
			starts += w.startsOn(name)
		}
		if starts > 9 {
			w.t.Errorf("%d starts in four seconds", starts)
		}
	})
}

func TestAlarmsLastAsLongAsTheirCause(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		monitor := sysmon.Start(w.nodes["a@sim"].node)
		expect := func(want ...sysmon.Kind) {
			w.t.Helper()
			pass(time.Minute)
			var got []sysmon.Kind
			for _, alarm := range monitor.Alarms() {
				if alarm.On == "roster jobs" {
					got = append(got, alarm.Kind)
				}
			}
			if !slices.Equal(got, want) {
				w.t.Errorf("got the alarms %q, want %q", got, want)
			}
		}
		w.setConstructor(func(*banyan.Self, string) error { return errors.New("no such host") })
		w.fill(5)
		expect("keys keep failing")
		w.setConstructor(nil)
		expect()
		w.sim.Isolate("a@sim")
		expect("roster is blocked")
		w.sim.HealAll()
		expect()
	})
}

func TestRecoveredKeyFailsOverWithoutBackoff(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		w.setConstructor(func(*banyan.Self, string) error { return errors.New("no such host") })
		w.fill(20)
		pass(time.Minute)
		w.setConstructor(nil)
		pass(30 * time.Second)
		w.kill("a@sim")
		pass(200 * time.Millisecond)
		w.placement(20)
	})
}

func TestStallDoesNotUseUpTheShutdownTime(t *testing.T) {
	simulate(t, 1, three[:1], func(w *world) {
		w.fill(1)
		ctx := w.on("a@sim")
		agent, _ := w.nodes["a@sim"].node.Whereis("banyan_roster_jobs")
		w.check(w.jobs.Remove(ctx, "k0"))
		w.check(banyan.Suspend(ctx, agent))
		pass(time.Minute)
		w.check(banyan.Resume(ctx, agent))
		pass(time.Second)
		w.placement(0) // only Terminate records an exit
	})
}
