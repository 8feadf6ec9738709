// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

var interruptible = workflow.AsJob(place.Interruptible(), place.JobTimeout(time.Hour))

func (m *meter) expect(t *testing.T, wantBegun, wantCut int) {
	t.Helper()
	if begun, _, cut := m.read(); begun != wantBegun || cut != wantCut {
		t.Fatalf("%d attempts have begun, and %d were cut short; want %d and %d", begun, cut, wantBegun, wantCut)
	}
}

// The step is in doubt, in a run with an undo. Without Interruptible it would be retried until it has an outcome.
func TestCancellationInterruptsStep(t *testing.T) {
	for _, where := range []string{"in the run", "in a child", "in branches", "on a worker"} {
		t.Run(where, func(t *testing.T) {
			var m meter
			var w world
			var jobs []place.JobOption
			if where == "on a worker" {
				jobs = append(jobs, place.Role("worker"))
			}
			void := func(ctx context.Context, _ task, _ string, _ *bool) error { return w.undo(ctx, "void", "", nil) }
			long := func(r *workflow.Run, _ int) (int, error) {
				_, err := workflow.Step(r, "long", m.work, task{Takes: 30 * time.Minute}, interruptible, workflow.Undo(void))
				return 0, err
			}
			child := workflow.Define("child", long)
			flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
				if err := w.steps(r, "a"); err != nil {
					return 0, err
				}
				switch where {
				case "in a child":
					return workflow.Child(r, "child", child, 0)
				case "in branches":
					return addInParallel(r, 3, func(r *workflow.Run) (int, error) {
						_, err := workflow.Step(r, "long", m.work, task{Takes: 30 * time.Minute}, interruptible)
						return 0, err
					})
				}
				return long(r, 0)
			}, workflow.Jobs(jobs...))
			steps, effects := 1, "a -void -aA"
			if where == "in branches" {
				steps, effects = 3, "a -aA"
			}
			runCluster(t, 3, func(c *servicetest.Cluster) {
				if jobs != nil {
					c.AddWithRoles("worker")
				}
				must(t, flow.Start(c.On(0), "a", 0))
				c.Pass(10*time.Second + time.Millisecond)
				m.expect(t, steps, 0)
				must(t, flow.Of("a").Cancel(c.On(1)))
				c.Pass(time.Second)
				m.expect(t, steps, steps)
				expectResult(t, c.On(0), flow, "a", 0, workflow.ErrCanceled)
				m.expect(t, steps, steps)
				w.expect(t, effects)
			}, flow, child)
		})
	}
}

func TestInterruptedStepMaySucceed(t *testing.T) {
	partial := func(ctx context.Context, _ int) (string, error) {
		<-ctx.Done()
		return fmt.Sprint("stopped: ", context.Cause(ctx)), nil
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (string, error) {
		return workflow.Step(r, "long", partial, 0, interruptible)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Second)
		must(t, flow.Of("a").Cancel(c.On(0)))
		expectResult(t, c.On(0), flow, "a", "stopped: "+workflow.ErrCanceled.Error(), nil)
	}, flow)
}

func TestWhatInterruptsAStep(t *testing.T) {
	var m meter
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (bool, error) {
		option := interruptible
		switch how {
		case "plain":
			option = workflow.Timeout(time.Hour)
		case "shielded":
			r = r.WithoutCancel()
		}
		return workflow.Step(r, "long", m.work, task{Takes: 20 * time.Second}, option)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, how := range []string{"plain", "shielded", "abandoned"} {
			must(t, flow.Start(c.On(0), how, how))
		}
		c.Pass(time.Second)
		must(t, flow.Of("plain").Cancel(c.On(0)), flow.Of("shielded").Cancel(c.On(0)), flow.Of("abandoned").Abandon(c.On(0)))
		c.Pass(time.Second)
		m.expect(t, 3, 1)
		expectResult(t, c.On(0), flow, "plain", true, nil)
		expectResult(t, c.On(0), flow, "shielded", true, nil)
	}, flow)
}

// A crash leaves the step in doubt, and so does a failure before the cancellation.
func TestCanceledInterruptibleStepIsNotRetried(t *testing.T) {
	var m meter
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, fail bool) (bool, error) {
		if err := w.steps(r, "a"); err != nil {
			return false, err
		}
		work := func(ctx context.Context, t task) (bool, error) {
			if fail {
				return false, place.NotNow(errors.New("pending"), time.Hour)
			}
			return m.work(ctx, t)
		}
		return workflow.Step(r, "long", work, task{Takes: 30 * time.Minute}, interruptible)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "waits", true), flow.Start(c.On(0), "runs", false))
		c.Pass(time.Second)
		must(t, flow.Of("waits").Cancel(c.On(0)), flow.Of("runs").Cancel(c.On(0)))
		c.Kill(0)
		must(t, c.Restart(0))
		expectResult(t, c.On(0), flow, "waits", false, workflow.ErrCanceled)
		expectResult(t, c.On(0), flow, "runs", false, workflow.ErrCanceled)
		m.expect(t, 1, 1)
	}, flow)
}

func TestAsJobRefusesWhatAStepCannotHonor(t *testing.T) {
	rate := place.Rate(1, time.Second)
	shared := place.Shared("a", rate)
	job := func(opts ...place.JobOption) func() {
		return func() { place.Jobs("job", func(context.Context, int) error { return nil }, opts...) }
	}
	byKey := place.LimitBy(func(int) string { return "" }, 1)
	for want, f := range map[string]func(){
		"place.Rate does not apply to a step: give it a name": func() { workflow.AsJob(rate) },
		"place.Role does not apply to a step: pass it to":     func() { workflow.AsJob(place.Role("gpu")) },
		"place.Grace does not apply":                          func() { workflow.AsJob(place.Grace(time.Hour)) },
		"MaxAttempts is given twice":                          func() { workflow.AsJob(place.MaxAttempts(1), place.MaxAttempts(2)) },
		"place.JobTimeout does not apply to a step: its":      func() { workflow.AsJob(place.JobTimeout(0)) },
		"cannot be combined with Shared":                      func() { workflow.AsJob(shared, place.Shared("b", rate)) },
		"cannot be combined with Limit:":                      job(place.Limit(1), shared),
		"cannot be combined with LimitBy":                     job(shared, byKey),
		"Concurrency cannot be shared":                        func() { place.Shared("a", place.Concurrency(1)) },
		"pass a Limit, a Rate or both":                        func() { place.Shared("a") },
		"its Limit is not positive":                           func() { place.Shared("a", place.Limit(0)) },
		"it has Rate twice":                                   func() { place.Shared("a", rate, rate) },
		"the name must match":                                 func() { place.Shared("a b", rate) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("panic %q, want %q", got, want)
				}
			}()
			f()
		}()
	}
}

func TestStepThatCannotHonorItsOptionsDoesNotBegin(t *testing.T) {
	var w world
	limit := func(name string, n int) workflow.StepOption {
		return workflow.AsJob(place.Shared(name, place.Limit(n)))
	}
	step := func(opts ...workflow.StepOption) func(*workflow.Run) error {
		return func(r *workflow.Run) error {
			_, err := workflow.Step(r, "s", w.do, "s", opts...)
			return err
		}
	}
	inner := workflow.Define("inner", func(r *workflow.Run, _ int) (int, error) { return 0, step(limit("b", 1))(r) },
		workflow.Jobs(place.Shared("a", place.Limit(1))))
	cases := map[string]func(*workflow.Run) error{
		"use Undo":              step(interruptible, workflow.UndoCall(wallets.Of("a"), add{1})),
		"the undo of step":      step(workflow.Undo(w.undo, interruptible)),
		"can count toward only": step(limit("a", 1), limit("b", 1)),
		"with different values": step(limit("a", 2)),
		"is a Call": func(r *workflow.Run) error {
			_, err := workflow.Call(r, "s", wallets.Of("a"), add{1}, interruptible)
			return err
		},
		"or AsJob": func(r *workflow.Run) error {
			_, err := workflow.Child(r, "s", inner, 0, interruptible)
			return err
		},
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) { return 0, cases[r.ID()](r) })
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for problem := range cases {
			must(t, flow.Start(c.On(0), problem, 0))
			expectStatus(t, c, flow.Of(problem), workflow.Parked, problem)
		}
		must(t, inner.Start(c.On(0), "a", 0))
		expectStatus(t, c, inner.Of("a"), workflow.Parked, `its workflow has "a"`)
		w.expect(t, "")
	}, flow, inner, wallets)
}

func TestAsJobSetsTimeoutAndAttempts(t *testing.T) {
	var m meter
	option := workflow.AsJob(place.JobTimeout(time.Second), place.MaxAttempts(2))
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		return workflow.Step(r, "long", m.work, task{Takes: 30 * time.Second}, option)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Failed, "")
		m.expect(t, 2, 2)
	}, flow)
}
