// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// provider holds a payment for each idempotency key, until that is voided.
type provider struct{ held sync.Map }

// charge takes effect, and then ends as its input says.
func (p *provider) charge(ctx context.Context, how string) (string, error) {
	p.held.Store(workflow.StepID(ctx), how)
	switch strings.TrimSpace(how) {
	case "plain":
		return "", errors.New("500 Internal Server Error")
	case "permanent":
		return "", place.Permanent(errBroke)
	case "pending":
		return "", place.NotNow(errBroke, time.Hour)
	case "timeout":
		<-ctx.Done()
		return "", ctx.Err()
	case "panic":
		panic("in the SDK")
	case "oversized":
		return strings.Repeat("x", 1<<20), nil
	}
	return "paid", nil
}

func (p *provider) void(_ context.Context, how, id string, _ *string) error {
	if !p.held.CompareAndDelete(id, how) {
		return place.Permanent(fmt.Errorf("no payment %.20q has the id %s", how, id))
	}
	return nil
}

func (p *provider) step(r *workflow.Run, how string) error {
	_, err := workflow.Step(r, "charge", p.charge, how, workflow.Undo(p.void), workflow.MaxAttempts(2), workflow.Timeout(time.Second))
	return err
}

func (p *provider) expectHeld(t *testing.T, want int) {
	t.Helper()
	held := 0
	for range p.held.Range {
		held++
	}
	if held != want {
		t.Errorf("the provider holds %d payments, want %d", held, want)
	}
}

func TestUndoRunsHoweverTheStepHasEnded(t *testing.T) {
	var p provider
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (int, error) {
		return 0, errors.Join(p.step(r, how), errBroke)
	})
	parent := workflow.Define("parent", func(r *workflow.Run, how string) (int, error) {
		return workflow.Child(r, "child", flow, how, workflow.UndoCall(wallets.Of("ann"), add{-1}))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, w := range []*workflow.Workflow[string, int]{flow, parent} {
			for _, how := range []string{"success", "plain", "permanent", "timeout", "panic", "oversized"} {
				must(t, w.Start(c.On(0), how, how))
				expectStatus(t, c, w.Of(how), workflow.Failed, "")
				p.expectHeld(t, 0)
			}
			must(t, w.Start(c.On(0), "pending", "pending"))
			expectStatus(t, c, w.Of("pending"), workflow.Waiting, "")
			p.expectHeld(t, 1)
			must(t, w.Of("pending").Cancel(c.On(0)))
			expectStatus(t, c, w.Of("pending"), workflow.Canceled, "")
			p.expectHeld(t, 0)
		}

		// A crash cuts the first attempt off after it has taken effect. The canceled run makes no other.
		must(t, flow.Start(c.On(0), "crash", "timeout"))
		c.Pass(20 * time.Millisecond)
		p.expectHeld(t, 1)
		must(t, flow.Of("crash").Cancel(c.On(0)))
		c.Kill(0)
		must(t, c.Restart(0))
		expectResult(t, c.On(0), flow, "crash", 0, workflow.ErrCanceled)
		p.expectHeld(t, 0)
	}, wallets, flow, parent)
}

func TestCancelKeepsLargeInputsOfPendingSteps(t *testing.T) {
	const branches = 15
	var p provider
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		var all []func(*workflow.Run) error
		for i := range branches {
			all = append(all, func(r *workflow.Run) error {
				return p.step(r.Scope(strconv.Itoa(i)), "pending"+strings.Repeat(" ", 250<<10))
			})
		}
		return 0, workflow.Parallel(r, all...)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
		p.expectHeld(t, branches)
		must(t, flow.Of("a").Cancel(c.On(0)))
		expectStatus(t, c, flow.Of("a"), workflow.Canceled, "")
		p.expectHeld(t, 0)
	}, flow)
}

func TestFailedStepIsUndoneBeforeItsErrorIsReturned(t *testing.T) {
	var p provider
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (int, error) {
		if err := p.step(r.Scope("first"), how); err == nil {
			return 1, nil
		}
		_, err := workflow.Step(r, "check", func(context.Context, int) (int, error) {
			p.expectHeld(t, 0)
			return 0, nil
		}, 0)
		return 2, errors.Join(err, workflow.Sleep(r, "rest", time.Second), p.step(r.Scope("second"), "success"))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, how := range []string{"plain", "permanent", "timeout", "panic", "oversized"} {
			must(t, flow.Start(c.On(0), how, how))
			expectResult(t, c.On(0), flow, how, 2, nil)
			p.expectHeld(t, 1)
			p.held.Clear()
		}
	}, flow)
}

// The failure of a branch ends the other's wait for a retry, and the function continues without both.
func TestInterruptedStepIsUndoneInARunThatCompletes(t *testing.T) {
	var p provider
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		err := workflow.Parallel(r, func(r *workflow.Run) error {
			return p.step(r.Scope("a"), "pending")
		}, func(r *workflow.Run) error {
			return errors.Join(workflow.Sleep(r, "later", time.Second), p.step(r.Scope("b"), "plain"))
		})
		return err != nil, nil
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectResult(t, c.On(0), flow, "a", true, nil)
		p.expectHeld(t, 0)
	}, flow)
}

func TestUndoOfFailedCallAndChild(t *testing.T) {
	var w world
	child := workflow.Define("child", func(r *workflow.Run, _ string) (string, error) {
		fail := func(context.Context, int) (string, error) { return "", place.Permanent(errBroke) }
		return workflow.Step(r, "fail", fail, 0)
	})
	credit := func(ctx context.Context, m add, _ string, balance *int) error {
		return w.undo(ctx, fmt.Sprint("call", m.Cents, balance), "", nil)
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		_, _ = workflow.Call(r, "debit", wallets.Of("empty"), add{-1}, workflow.Undo(credit))
		_, _ = workflow.Child(r, "child", child, "child", workflow.Undo(w.undo))
		_, _ = workflow.Step(r, "late", w.do, "never", workflow.Undo(w.undo), workflow.Deadline(0))
		return 0, errors.Join(w.steps(r, "a"), errBroke)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectResult(t, c.On(0), flow, "a", 0, errBroke)
		w.expect(t, "-call-1 <nil> -child a -aA")
	}, flow, child, wallets)
}

// The run must neither continue while the undo of its failed step has not succeeded, nor lose that undo in a deploy.
func TestUndoThatNeedsTheResultParks(t *testing.T) {
	var p provider
	var w world
	refund := func(_ context.Context, _, _ string, payment *string) error {
		if payment == nil {
			return place.Permanent(errors.New("the payment is unknown"))
		}
		return nil
	}
	before := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		_, _ = workflow.Step(r, "charge", p.charge, "permanent", workflow.Undo(refund))
		return 1, w.steps(r, "elsewhere")
	})
	after := workflow.Define("flow", func(*workflow.Run, int) (int, error) { return 2, nil })
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, id := range []string{"settled", "removed"} {
			must(t, before.Start(c.On(0), id, 0))
			expectStatus(t, c, before.Of(id), workflow.Parked, "the payment is unknown")
		}
		w.expect(t, "")
		must(t, before.Of("settled").Settle(c.On(0), "charge (undo)", true, nil))
		expectResult(t, c.On(0), before, "settled", 1, nil)
		w.expect(t, "elsewhere")

		run := after.Of("removed")
		must(t, c.Update(0, after), run.Retry(c.On(0)))
		expectStatus(t, c, run, workflow.Parked, `"charge" must be undone`)
		must(t, run.Settle(c.On(0), "charge (undo)", true, nil))
		expectResult(t, c.On(0), after, "removed", 2, nil)
	}, before)
}

func TestCompensationInventsNoValueWithoutDeploy(t *testing.T) {
	var w world
	use := func(r *workflow.Run, name string) error {
		result, err := workflow.Step(r, name, w.do, name)
		if err == nil && result == "" {
			t.Errorf("step %q has returned a zero value", name)
		}
		return err
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return 0, workflow.Parallel(r, func(r *workflow.Run) error {
			_ = workflow.Sleep(r, "rest", time.Hour) // the next step fails likewise
			return use(r, "never")
		}, func(r *workflow.Run) error { return w.steps(r, "a") })
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
		must(t, flow.Of("a").Cancel(c.On(0)))
		expectStatus(t, c, flow.Of("a"), workflow.Canceled, "")
		w.expect(t, "a -aA")
	}, flow)
}

func TestCanceledRunNeedsRateOnlyForItsUndos(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return 0, w.steps(r, "a", "b")
	}, workflow.Jobs(place.Rate(1, 20*time.Second)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, id := range []string{"begun", "queued"} {
			must(t, flow.Start(c.On(0), id, 0))
			expectStatus(t, c, flow.Of(id), workflow.Running, "")
		}
		must(t, flow.Of("begun").Cancel(c.On(0)), flow.Of("queued").Cancel(c.On(0)))
		expectStatus(t, c, flow.Of("queued"), workflow.Canceled, "")
		expectStatus(t, c, flow.Of("begun"), workflow.Compensating, "")
		w.expect(t, "a")
		c.Pass(10 * time.Second) // the undo gets the very next permit
		expectStatus(t, c, flow.Of("begun"), workflow.Canceled, "")
		w.expect(t, "-aA")
	}, flow)
}

func TestCanceledRunNeedsNoRateAfterACrash(t *testing.T) {
	hang := func(ctx context.Context, _ int) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		if _, err := workflow.Step(r, "quick", func(context.Context, int) (int, error) { return 0, nil }, 0); err != nil {
			return 0, err
		}
		return workflow.Step(r, "hang", hang, 0)
	}, workflow.Jobs(place.Rate(2, time.Hour)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Running, "")
		must(t, flow.Of("a").Cancel(c.On(0)))
		c.Kill(0)
		must(t, c.Restart(0))
		c.Pass(30 * time.Second)
		expectStatus(t, c, flow.Of("a"), workflow.Canceled, "")
	}, flow)
}
