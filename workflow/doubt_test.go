// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// An UndoCall is right only if its step has taken effect, and no error of a Step says whether it has.
func TestStepWithUndoCallParksUntilSettled(t *testing.T) {
	charge := func(context.Context, string) (string, error) { return "", place.Permanent(errBroke) }
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (string, error) {
		payment, err := workflow.Step(r, "charge", charge, "charge", workflow.UndoCall(wallets.Of("refunds"), add{1}))
		if err != nil {
			return "", err
		}
		return payment, workflow.Sleep(r, "rest", 10*time.Second)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		park := func(id string) workflow.Ref {
			must(t, flow.Start(ctx, id, 0))
			expectStatus(t, c, flow.Of(id), workflow.Parked, "settle the step")
			return flow.Of(id)
		}
		expectOneRefund := func() {
			t.Helper()
			if n, err := banyan.Call(ctx, wallets.Of("refunds"), add{}); n != 1 || err != nil {
				t.Errorf("got %d refunds, %v, want 1", n, err)
			}
		}
		run := park("done")
		for want, err := range map[string]error{
			"no step":   run.Settle(ctx, "other", true, nil),
			"not JSON":  run.Settle(ctx, "charge", true, json.RawMessage("p1")),
			"no result": run.Settle(ctx, "charge", false, json.RawMessage("1")),
			"abandon":   run.Delete(ctx),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
		must(t, run.Settle(ctx, "charge", true, json.RawMessage("1")))
		expectStatus(t, c, run, workflow.Parked, "is not a valid string")
		must(t, run.Settle(ctx, "charge", true, json.RawMessage(`"p1"`)))
		expectResult(t, ctx, flow, "done", "p1", nil)

		run = park("undone")
		must(t, run.Settle(ctx, "charge", true, json.RawMessage(`"p2"`)), run.Cancel(ctx))
		expectResult(t, ctx, flow, "undone", "", workflow.ErrCanceled)
		expectOneRefund()

		run = park("not done")
		must(t, run.Settle(ctx, "charge", false, nil))
		expectStatus(t, c, run, workflow.Failed, "")
		expectOneRefund()
		must(t, run.Delete(ctx))
		is(t, run.Delete(ctx), workflow.ErrNotFound)
		park("not done")
	}, flow, wallets)
}

func TestCodeAndJournalDisagreeAboutUndo(t *testing.T) {
	var w world
	build := func(opts ...workflow.StepOption) *workflow.Workflow[int, int] {
		return workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
			_, err := workflow.Step(r, "a", w.do, "a", opts...)
			_, rejected := workflow.Await(r, number, 0)
			return 0, errors.Join(err, rejected, errBroke)
		})
	}
	none, step, call := build(), build(workflow.Undo(w.undo)), build(workflow.UndoCall(wallets.Of("ann"), add{1}))
	cases := []struct {
		name             string
		before, after    *workflow.Workflow[int, int]
		done             bool
		problem, effects string
	}{
		{"added, and run", none, step, false, "began without an undo", "a -aA"},
		{"added, and skipped", none, step, true, "began without an undo", "a"},
		{"changed", call, step, false, "began with an UndoCall", "a -aA"},
		{"changed back", step, call, false, "began with an Undo,", "a"},
		{"removed", step, none, true, "does not reach it", "a"},
	}
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, test := range cases {
			run := none.Of(test.name)
			must(t, c.Update(0, test.before, wallets), none.Start(c.On(0), run.ID, 0))
			expectStatus(t, c, run, workflow.Waiting, "")
			must(t, c.Update(0, test.after, wallets), number.Send(c.On(0), run, 0))
			expectStatus(t, c, run, workflow.Parked, test.problem)
			must(t, run.Settle(c.On(0), "a (undo)", test.done, nil))
			expectStatus(t, c, run, workflow.Failed, "")
			w.expect(t, test.effects)
		}
	}, none, wallets)
}

// A deploy removes a step whose attempt has timed out, and the run then fails.
func TestRemovedStepInDoubtParks(t *testing.T) {
	pending := func(context.Context, int) (int, error) { return 0, place.NotNow(errBroke, time.Hour) }
	undo := workflow.Undo(func(context.Context, int, string, *int) error { return nil })
	before := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) { return workflow.Step(r, "pay", pending, 0, undo) })
	after := workflow.Define("flow", func(*workflow.Run, int) (int, error) { return 0, errBroke })
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := before.Of("a")
		must(t, before.Start(c.On(0), "a", 0))
		expectStatus(t, c, run, workflow.Waiting, "")
		must(t, c.Update(0, after), run.Retry(c.On(0)))
		expectStatus(t, c, run, workflow.Parked, `"pay" must be undone`)
		must(t, run.Settle(c.On(0), "pay (undo)", true, nil))
		expectStatus(t, c, run, workflow.Failed, "")
	}, before)
}

// The step in doubt has no undo. Its outcome still decides what must be undone elsewhere.
func TestDoubtMattersToOtherUndos(t *testing.T) {
	var w world
	var fixed atomic.Bool
	ship := func(r *workflow.Run, attempts int) (string, error) {
		return workflow.Step(r, "ship", func(ctx context.Context, what string) (string, error) {
			if !fixed.Load() {
				return "", errBroke
			}
			return w.do(ctx, what)
		}, "ship", workflow.MaxAttempts(attempts))
	}
	child := workflow.Define("child", ship)
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (string, error) {
		recall := workflow.UndoCall(wallets.Of("recalls"), add{1})
		if how == "gives up" {
			return workflow.Child(r, "child", child, 1, recall)
		}
		return "", workflow.Parallel(r, func(r *workflow.Run) (err error) {
			if how == "in a child" {
				_, err = workflow.Child(r, "child", child, 0)
			} else {
				_, err = ship(r, 0)
			}
			return err
		}, func(r *workflow.Run) error {
			if err := workflow.Sleep(r, "later", 4*time.Second); err != nil {
				return err
			}
			return w.steps(r, "charge")
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, how := range []string{"in a branch", "in a child"} {
			fixed.Store(false)
			must(t, flow.Start(c.On(0), how, how))
			c.Pass(4200 * time.Millisecond)
			must(t, flow.Of(how).Cancel(c.On(0)))
			fixed.Store(true)
			expectResult(t, c.On(0), flow, how, "", nil)
			w.expect(t, "charge ship")
		}
		fixed.Store(false)
		run := flow.Of("gives up")
		must(t, flow.Start(c.On(0), run.ID, run.ID))
		expectStatus(t, c, run, workflow.Parked, "the child has a step in doubt")
		must(t, run.Retry(c.On(0)))
		expectStatus(t, c, run, workflow.Parked, "the child has a step in doubt")
		must(t, run.Settle(c.On(0), "child", true, json.RawMessage(`"p1"`)))
		expectResult(t, c.On(0), flow, run.ID, "p1", nil)
	}, flow, child, wallets)
}

func TestRenamedStepInDoubtParks(t *testing.T) {
	var w world
	pending := func(context.Context, string) (string, error) { return "", place.NotNow(errBroke, time.Hour) }
	before := workflow.Define("flow", func(r *workflow.Run, _ int) (string, error) {
		return workflow.Step(r, "pay", pending, "pay", workflow.Undo(w.undo))
	})
	after := workflow.Define("flow", func(r *workflow.Run, _ int) (string, error) {
		r.Has("pay") // else it parks before the new step
		return "paid", w.steps(r, "pay2")
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := before.Of("a")
		must(t, before.Start(c.On(0), "a", 0))
		expectStatus(t, c, run, workflow.Waiting, "")
		must(t, c.Update(0, after), run.Retry(c.On(0)))
		expectStatus(t, c, run, workflow.Parked, `"pay" may have taken effect`)
		if err := run.Settle(c.On(0), "pay", true, nil); err == nil || !strings.Contains(err.Error(), "needs a result") {
			t.Errorf("got %v, want an error that asks for the result", err)
		}
		must(t, run.Settle(c.On(0), "pay", true, json.RawMessage("null")))
		expectResult(t, c.On(0), after, "a", "paid", nil)
	}, before)
}

func TestRefusedUndoIsReplaced(t *testing.T) {
	var w world
	build := func(undo workflow.StepOption) *workflow.Workflow[int, int] {
		return workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
			_, err := workflow.Step(r, "a", w.do, "a", undo)
			return 0, errors.Join(err, errBroke)
		})
	}
	before := build(workflow.UndoCall(wallets.Of("empty"), add{-1}))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := before.Of("a")
		must(t, before.Start(c.On(0), "a", 0))
		expectStatus(t, c, run, workflow.Parked, `"a (undo)" has failed`)
		must(t, c.Update(0, build(workflow.Undo(w.undo)), wallets), run.Cancel(c.On(0)))
		expectStatus(t, c, run, workflow.Parked, "now has another")
		must(t, run.Settle(c.On(0), "a (undo)", false, nil))
		expectStatus(t, c, run, workflow.Failed, "")
		w.expect(t, "a -aA")
	}, before, wallets)
}

// Unlike the callee, an interceptor of the caller does not know of the attempt that has taken effect.
func TestInterceptorKeepsDoubtOfCall(t *testing.T) {
	intercept := func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		if _, ok := s.Message.(slowDeposit); ok && s.Kind == "call" && !s.Handling && workflow.Attempt(ctx) > 1 {
			return errBroke
		}
		return next(ctx)
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return workflow.Call(r, "deposit", wallets.Of("bob"), slowDeposit{}, workflow.Timeout(time.Second))
	})
	runService(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Parked, "broke")
	}, flow, wallets, service.With(banyan.WithInterceptor(intercept)))
}
