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

func (p *provider) void(_ context.Context, how, id string) error {
	if !p.held.CompareAndDelete(id, how) {
		return place.Permanent(fmt.Errorf("no payment %.20q has the id %s", how, id))
	}
	return nil
}

func (p *provider) step(r *workflow.Run, how string) error {
	_, err := workflow.Step(r, "charge", p.charge, how, workflow.UndoByID(p.void), workflow.MaxAttempts(2), workflow.Timeout(time.Second))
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

func TestUndoByIDRunsHoweverTheStepHasEnded(t *testing.T) {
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

func TestDeployReplacesUndoWithUndoByID(t *testing.T) {
	var p provider
	var w world
	build := func(undo workflow.StepOption) *workflow.Workflow[string, int] {
		return workflow.Define("flow", func(r *workflow.Run, how string) (int, error) {
			_, err := workflow.Step(r, "charge", p.charge, how, undo, workflow.MaxAttempts(1), workflow.Timeout(time.Second))
			return 0, errors.Join(err, workflow.Sleep(r, "rest", time.Hour))
		})
	}
	before, after := build(workflow.Undo(w.undo)), build(workflow.UndoByID(p.void))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ids := []string{"success", "plain", "timeout"}
		for _, id := range ids {
			must(t, before.Start(c.On(0), id, id))
		}
		expectStatus(t, c, before.Of("timeout"), workflow.Parked, "settle")
		must(t, c.Update(0, after))
		for _, id := range ids {
			must(t, after.Of(id).Cancel(c.On(0)))
			expectStatus(t, c, after.Of(id), workflow.Canceled, "")
		}
		p.expectHeld(t, 0)
		w.expect(t, "")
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
