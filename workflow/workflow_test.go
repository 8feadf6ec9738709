// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// world records the effects of steps.
type world struct {
	mu      sync.Mutex
	effects []string
}

func (w *world) do(_ context.Context, what string) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.effects = append(w.effects, what)
	return strings.ToUpper(what), nil
}

func (w *world) undo(ctx context.Context, what, _ string, result *string) error {
	if result != nil {
		what += *result
	}
	_, err := w.do(ctx, "-"+what)
	return err
}

// steps runs steps that can be undone.
func (w *world) steps(r *workflow.Run, names ...string) (err error) {
	for i := 0; i < len(names) && err == nil; i++ {
		_, err = workflow.Step(r, names[i], w.do, names[i], workflow.Undo(w.undo))
	}
	return err
}

func (w *world) expect(t *testing.T, want string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.effects, " "); got != want {
		t.Errorf("effects %q, want %q", got, want)
	}
	w.effects = nil
}

type (
	wallet struct{ Cents int }
	add    struct{ Cents int }
	begin  struct {
		ID   string
		Fail bool
	}
	tenantKey struct{}
)

const number workflow.Signal[int] = "number"

var errBroke = errors.New("broke")

func (m add) Call(w *wallet, _ *banyan.Self) (int, error) {
	w.Cents += m.Cents
	if w.Cents < 0 {
		return 0, errBroke
	}
	return w.Cents, nil
}

func (m begin) Call(_ *wallet, self *banyan.Self) (bool, error) {
	err := errors.Join(sum.Start(self, m.ID, 1), number.Send(self, sum.Of(m.ID), 7))
	if m.Fail {
		err = errBroke
	}
	return true, err
}

func init() {
	banyan.RegisterCall[add]("%add")
	banyan.RegisterCall[begin]("%begin")
	banyan.RegisterError("broke", errBroke)
	banyan.Carry[string]("tenant", tenantKey{})
}

var wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*wallet, error) { return &wallet{}, nil },
	place.Transactional(), place.Shards(4))

// sum joins n signals as decimal digits.
var sum = defineSum()

func defineSum() *workflow.Workflow[int, int] {
	return workflow.Define("sum", func(r *workflow.Run, n int) (total int, _ error) {
		for i := range n {
			digit, err := workflow.Await(r.Scope(fmt.Sprint(i)), number, 48*time.Hour)
			total = 10*total + digit
			if err != nil {
				return 0, err
			}
		}
		return total, nil
	}, workflow.Keep(24*time.Hour))
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("error %v, want %v", err, want)
	}
}

func expectResult[I any, O comparable](t *testing.T, ctx context.Context, w *workflow.Workflow[I, O], id string, want O, wantErr error) {
	t.Helper()
	bounded, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if got, err := w.Wait(bounded, id); got != want || !errors.Is(err, wantErr) {
		info, _ := w.Of(id).Get(ctx)
		t.Fatalf("got %v, %v; want %v, %v: %+v", got, err, want, wantErr, info)
	}
}

func expectStatus(t *testing.T, c *servicetest.Cluster, run workflow.Ref, status workflow.Status, problem string) {
	t.Helper()
	c.Pass(3 * time.Second)
	if info, err := run.Get(c.On(0)); err != nil || info.Status != status || !strings.Contains(info.Problem, problem) {
		t.Fatalf("want %s with %q: %+v, %v", status, problem, info, err)
	}
}

func TestSignalsTimeoutsAndExpiry(t *testing.T) {
	runCluster(t, 3, func(c *servicetest.Cluster) {
		ctx, client, a := c.On(0), c.Dial("client@sim"), sum.Of("a")
		must(t, number.Send(ctx, a, 1, place.Once("k")), number.Send(ctx, a, 1, place.Once("k")), number.Send(client, a, 2))
		is(t, a.Cancel(ctx), workflow.ErrNotFound)
		must(t, sum.Start(client, "a", 3), sum.Start(c.On(1), "a", 3), sum.Start(ctx, "late", 1))
		expectStatus(t, c, a, workflow.Waiting, "")
		c.Pass(47 * time.Hour)
		entities, err := ops.PlaceAt(c.Service(0).Node.Name()).AllEntities(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, kind := range entities.List {
			if kind.Awake > 0 {
				t.Errorf("entities are awake: %+v", kind)
			}
		}
		if list, _, err := workflow.List(client, workflow.Waiting, "", 10); err != nil || len(list) != 2 {
			t.Errorf("waiting: %+v, %v", list, err)
		}
		var last workflow.Info
		for info, err := range a.Watch(c.On(2)) {
			must(t, err)
			if last.Status == "" {
				must(t, number.Send(ctx, a, 3))
			}
			last = info
		}
		if last.Status != workflow.Completed || len(last.Steps) != 3 || last.Steps[2].Name != "2/number" {
			t.Errorf("last seen: %+v", last)
		}
		expectResult(t, client, sum, "a", 123, nil)
		is(t, number.Send(ctx, a, 4), workflow.ErrFinished)
		c.Pass(time.Hour)
		expectResult(t, ctx, sum, "late", 0, workflow.ErrTimeout)

		_, err = banyan.Call(ctx, wallets.Of("w"), begin{"rolled back", true})
		is(t, err, errBroke)
		_, err = banyan.Call(ctx, wallets.Of("w"), begin{ID: "turn"})
		must(t, err)
		expectResult(t, ctx, sum, "turn", 7, nil)
		_, err = sum.Of("rolled back").Get(ctx)
		is(t, err, workflow.ErrNotFound)

		c.Pass(25 * time.Hour)
		if list, _, err := workflow.List(ctx, "", "", 10); err != nil || len(list) > 0 {
			t.Errorf("not expired: %+v, %v", list, err)
		}
	}, sum, wallets)
}

func TestCompensation(t *testing.T) {
	var w world
	child := workflow.Define("child", func(r *workflow.Run, _ int) (bool, error) {
		return true, errors.Join(w.steps(r, "c"), workflow.Sleep(r, "rest", time.Minute))
	})
	flow := workflow.Define("flow", func(r *workflow.Run, cents int) (int, error) {
		_, err := workflow.Call(r, "gift", wallets.Of("ann"), add{5}, workflow.UndoCall(wallets.Of("ann"), add{-5}))
		err = errors.Join(err, w.steps(r, "a", "b"))
		if err == nil {
			err = workflow.Parallel(r,
				func(r *workflow.Run) error { return workflow.Sleep(r, "rest", time.Minute) },
				func(r *workflow.Run) error { _, err := workflow.Child(r, "child", child, 0); return err })
		}
		if err != nil {
			return 0, err
		}
		return workflow.Call(r, "pay", wallets.Of("bob"), add{cents})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		change := func(cents, want int) {
			t.Helper()
			if got, err := banyan.Call(ctx, wallets.Of("ann"), add{cents}); got != want || err != nil {
				t.Fatalf("ann has %d, want %d: %v", got, want, err)
			}
		}
		must(t, flow.Start(ctx, "canceled", 1))
		expectStatus(t, c, flow.Of("canceled"), workflow.Waiting, "")
		must(t, flow.Of("canceled").Cancel(ctx))
		expectResult(t, ctx, flow, "canceled", 0, workflow.ErrCanceled)
		w.expect(t, "a b c -cC -bB -aA")

		must(t, flow.Start(ctx, "fails", -1))
		c.Pass(time.Second)
		change(-5, 0) // the undo will be refused
		c.Pass(time.Minute)
		expectStatus(t, c, flow.Of("fails"), workflow.Parked, `"gift (undo)"`)
		change(6, 6)
		must(t, flow.Of("fails").Retry(ctx))
		expectResult(t, ctx, flow, "fails", 0, errBroke)
		w.expect(t, "a b c -bB -aA")
		change(0, 1)
	}, flow, child, wallets)
}

func TestRetries(t *testing.T) {
	var w world
	var fixed atomic.Bool
	var ids sync.Map
	step := func(ctx context.Context, how string) (string, error) {
		if first, _ := ids.LoadOrStore(how, workflow.StepID(ctx)); first != workflow.StepID(ctx) || first != place.JobID(ctx) || ctx.Value(tenantKey{}) != "acme" {
			t.Errorf("%s: id %s after %s, tenant %v", how, workflow.StepID(ctx), first, ctx.Value(tenantKey{}))
		}
		switch result, _ := w.do(ctx, fmt.Sprint(workflow.Attempt(ctx))); {
		case fixed.Load() || how == "panics" && workflow.Attempt(ctx) == 3:
			return result, nil
		case how == "panics":
			panic(how)
		case how == "declined":
			return "", place.Permanent(errBroke)
		case how == "throttled":
			return "", place.NotNow(errBroke, time.Hour)
		case how == "hangs":
			<-ctx.Done()
			return "", io.EOF
		}
		return "", errBroke
	}
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (string, error) {
		result, err := workflow.Step(r, "s", step, how, workflow.MaxAttempts(3), workflow.Timeout(time.Second/10), workflow.Undo(w.undo))
		return result, errors.Join(err, workflow.Sleep(r, "rest", 0))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		start := func(how string) string {
			must(t, flow.Start(context.WithValue(ctx, tenantKey{}, "acme"), how, how))
			return how
		}
		expectResult(t, ctx, flow, start("panics"), "3", nil)
		expectResult(t, ctx, flow, start("fails"), "", errBroke)
		expectResult(t, ctx, flow, start("declined"), "", errBroke)
		w.expect(t, "1 2 3 1 2 3 -fails 1 -declined")

		expectStatus(t, c, flow.Of(start("hangs")), workflow.Failed, "")
		w.expect(t, "1 2 3 -hangs")

		throttled := flow.Of(start("throttled"))
		expectStatus(t, c, throttled, workflow.Waiting, "")
		fixed.Store(true)
		must(t, throttled.Retry(ctx))
		expectResult(t, ctx, flow, "throttled", "1", nil)
		w.expect(t, "1 1")
	}, flow)
}

// RetryFor replaces the default limit of 20 attempts, but not an explicit one.
func TestRetryFor(t *testing.T) {
	const period = 20 * time.Minute
	var attempts atomic.Int64
	step := func(context.Context, int) (int, error) {
		attempts.Add(1)
		return 0, errBroke
	}
	flow := workflow.Define("flow", func(r *workflow.Run, limit int) (int, error) {
		return workflow.Step(r, "s", step, 0, workflow.RetryFor(period), workflow.MaxAttempts(limit))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, flow.Start(ctx, "limited", 3))
		expectResult(t, ctx, flow, "limited", 0, errBroke)
		if n := attempts.Swap(0); n != 3 {
			t.Errorf("%d attempts, want 3", n)
		}

		bounded, cancel := context.WithTimeout(ctx, period+time.Minute)
		defer cancel()
		began := time.Now() // virtual time
		must(t, flow.Start(ctx, "unlimited", 0))
		_, err := flow.Wait(bounded, "unlimited")
		is(t, err, errBroke)
		if n, took := attempts.Load(), time.Since(began); n <= 20 || took < period {
			t.Errorf("gave up after %d attempts and %v, want more than 20 and %v", n, took, period)
		}
	}, flow)
}

func TestDeploys(t *testing.T) {
	var w world
	build := func(before func(*workflow.Run) error) *workflow.Workflow[int, int] {
		return workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
			if err := before(r); err != nil {
				return 0, err
			}
			return workflow.Await(r, number, 0)
		})
	}
	steps := func(names ...string) *workflow.Workflow[int, int] {
		return build(func(r *workflow.Run) error { return w.steps(r, names...) })
	}
	first := steps("a", "b")
	cases := []struct {
		name             string
		next             place.Placed
		cancel           bool
		problem, effects string
	}{
		{"added, removed and reordered", build(func(r *workflow.Run) error {
			r.Has("new")
			return w.steps(r, "b", "new")
		}), false, "", "a b new"},
		{"removed", steps("b"), false, "", "a b"},
		{"reordered", steps("b", "a"), false, "", "a b"},
		{"added", steps("a", "new", "b"), false, `step "new" is new, but the run has already begun the later step "b"`, "a b"},
		{"renamed", steps("a", "c"), false, `step "c" is new`, "a b"},
		{"added after a check of an earlier step", build(func(r *workflow.Run) error {
			r.Has("a")
			return w.steps(r, "a", "new", "b")
		}), false, `step "new" is new`, "a b"},
		{"added after a check of a later step", build(func(r *workflow.Run) error {
			r.Has("b")
			return w.steps(r, "a", "new", "b")
		}), false, "", "a b new"},
		{"renamed in a branch", build(func(r *workflow.Run) error {
			return workflow.Parallel(r, func(r *workflow.Run) error { return w.steps(r, "c") },
				func(r *workflow.Run) error { return w.steps(r, "b") })
		}), false, `step "c" is new, but the run has already begun the later step "a"`, "a b"},
		{"added before a canceled step", steps("new", "b", "a"), true, "", "a b -bB -aA"},
		{"added step that fails", build(func(r *workflow.Run) error {
			r.Has("new")
			if _, err := workflow.Step(r, "new", func(context.Context, int) (int, error) { return 0, place.Permanent(errBroke) }, 0); err != nil {
				return err
			}
			return w.steps(r, "a", "b")
		}), false, "", "a b -bB -aA"},
		{"removed undo", steps("b"), true, `step "a" must be undone`, "a b -bB -aA"},
		{"name twice", steps("a", "a"), false, `two steps have the name "a"`, "a b"},
		{"no workflow", place.Bundle(sum, place.Retire("flow")), false, `no workflow "flow"`, "a b"},
		{"panic", build(func(*workflow.Run) error { panic("bug") }), false, "bug", "a b"},
		{"other kind", build(func(r *workflow.Run) error { return workflow.Sleep(r, "a", 0) }), false, "was a step", "a b"},
		{"other type", build(func(r *workflow.Run) error {
			_, err := workflow.Step(r, "a", func(context.Context, int) (wallet, error) { panic("repeated") }, 0)
			return err
		}), false, `the result of step "a" does not fit`, "a b"},
	}
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, test := range cases {
			run := first.Of(test.name)
			must(t, first.Start(c.On(0), run.ID, 0))
			expectStatus(t, c, run, workflow.Waiting, "")
			must(t, c.Update(0, test.next))
			want := map[string]error{"added step that fails": errBroke}[test.name]
			if test.cancel {
				want = workflow.ErrCanceled
				must(t, run.Cancel(c.On(0)))
			} else {
				must(t, number.Send(c.On(0), run, 0))
			}
			if test.problem != "" {
				expectStatus(t, c, run, workflow.Parked, test.problem)
			} else {
				expectResult(t, c.On(0), first, run.ID, 0, want)
			}
			must(t, c.Update(0, first)) // a parked run continues automatically
			expectResult(t, c.On(0), first, run.ID, 0, want)
			w.expect(t, test.effects)
		}
	}, first)
}

func TestStepOfStepIsNoLaterStep(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return 0, workflow.Parallel(r, func(r *workflow.Run) error {
			if err := workflow.Sleep(r, "pause", time.Minute); err != nil {
				return err
			}
			return w.steps(r, "last")
		}, func(r *workflow.Run) error {
			_, err := workflow.Step(r, "outer", func(context.Context, int) (int, error) { return 0, w.steps(r, "inner") }, 0)
			return err
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(2 * time.Minute)
		expectStatus(t, c, flow.Of("a"), workflow.Completed, "")
		w.expect(t, "inner last")
	}, flow)
}

// One branch reaches a new step while the other is still being replayed.
func TestSlowBranchHasNoLaterSteps(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, delay time.Duration) (int, error) {
		return 0, workflow.Parallel(r, func(r *workflow.Run) error {
			if _, err := workflow.Await(r, number, 0); err != nil {
				return err
			}
			return w.steps(r, "c")
		}, func(r *workflow.Run) error {
			time.Sleep(delay) //lint:sleep virtual time
			return w.steps(r, "a", "b")
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, delay := range []time.Duration{time.Second, 10 * time.Second} {
			run := flow.Of(delay.String())
			must(t, flow.Start(c.On(0), run.ID, delay))
			c.Pass(time.Minute)
			must(t, number.Send(c.On(0), run, 0))
			c.Pass(delay + time.Second)
			expectStatus(t, c, run, workflow.Completed, "")
			w.expect(t, "a b c")
		}
	}, flow)
}

func TestLimits(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, size int) (bool, error) {
		for i := 0; ; i++ {
			if _, err := workflow.Step(r, fmt.Sprint(i), func(_ context.Context, n int) ([]byte, error) { return make([]byte, n), nil }, size); err != nil {
				return false, err
			}
		}
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		is(t, flow.Start(ctx, "", 0), place.ErrInvalidEntityKey)
		for size, problem := range map[int]string{0: `"1000" exceeds the limit`, 200 << 10: "exceeds the limit", 1 << 20: "cannot be stored"} {
			run := flow.Of(fmt.Sprint(size))
			must(t, flow.Start(ctx, run.ID, size))
			expectStatus(t, c, run, workflow.Parked, problem)
			must(t, run.Abandon(ctx))
			expectResult(t, ctx, flow, run.ID, false, workflow.ErrCanceled)
		}
	}, flow)
}
