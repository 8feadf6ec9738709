// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// A step without an undo that may have taken effect decides whether the steps before it are undone.
func TestCancelWhileLastStepIsInDoubt(t *testing.T) {
	var w world
	var hang atomic.Bool
	began := make(map[string]chan struct{})
	ship := func(ctx context.Context, fault string) (string, error) {
		if hang.Swap(false) {
			close(began[fault])
			<-ctx.Done()
			return "", ctx.Err()
		}
		return "shipped", nil
	}
	flow := workflow.Define("flow", func(r *workflow.Run, fault string) (string, error) {
		if err := errors.Join(w.steps(r, "charge"), workflow.Sleep(r, "rest", 0)); err != nil {
			return "", err
		}
		return workflow.Step(r, "ship", ship, fault, workflow.Timeout(20*time.Second))
	})
	for _, fault := range []string{"timeout", "kill", "drain"} {
		t.Run(fault, func(t *testing.T) {
			runCluster(t, 1, func(c *servicetest.Cluster) {
				began[fault] = make(chan struct{})
				hang.Store(true)
				must(t, flow.Start(c.On(0), "a", fault))
				<-began[fault]
				must(t, flow.Of("a").Cancel(c.On(0)))
				if stop := map[string]func(int){"kill": c.Kill, "drain": c.Stop}[fault]; stop != nil {
					stop(0)
					must(t, c.Restart(0))
				}
				expectResult(t, c.On(0), flow, "a", "shipped", nil)
				w.expect(t, "charge")
			}, flow)
		})
	}
}

// slowDeposit takes effect after its caller has given up.
type slowDeposit struct{}

func (slowDeposit) Call(w *wallet, _ *banyan.Self) (int, error) {
	<-time.NewTimer(3 * time.Second).C // virtual time
	w.Cents++
	return w.Cents, nil
}

func init() { banyan.RegisterCall[slowDeposit]("%slow_deposit") }

func TestCancelWhileCallIsInDoubt(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return workflow.Call(r, "deposit", wallets.Of("bob"), slowDeposit{}, workflow.Timeout(2*time.Second))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Second)
		must(t, flow.Of("a").Cancel(c.On(0)))
		expectResult(t, c.On(0), flow, "a", 1, nil)
	}, flow, wallets)
}

func TestStepThatDoesNotReturn(t *testing.T) {
	var w world
	var exits atomic.Int32
	step := func(_ context.Context, how string) (string, error) {
		if how == "exits" {
			exits.Add(1)
			runtime.Goexit()
		}
		panic("after the effect")
	}
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (string, error) {
		return workflow.Step(r, "s", step, how, workflow.MaxAttempts(1), workflow.Undo(w.undo))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "panics", "panics"))
		c.Pass(time.Second)
		must(t, flow.Start(c.On(0), "exits", "exits"))
		c.Pass(2 * time.Minute)
		if exits.Load() != 1 {
			t.Errorf("%d attempts: the run does not give up", exits.Load())
		}
		expectStatus(t, c, flow.Of("panics"), workflow.Failed, "")
		expectStatus(t, c, flow.Of("exits"), workflow.Failed, "")
		w.expect(t, "-panics -exits")
	}, flow)
}

// A refused message rolls the entity back, which must not lose the callers that wait.
func TestWaitSurvivesRefusedMessage(t *testing.T) {
	var w world
	var release chan struct{}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		_, _ = workflow.Step(r, "a", w.do, "a", workflow.Undo(func(context.Context, string, string, *string) error { <-release; return nil }))
		return 0, errBroke
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		release = make(chan struct{})
		must(t, flow.Start(c.On(0), "a", 0))
		time.AfterFunc(time.Second/2, func() {
			is(t, number.Send(c.On(0), flow.Of("a"), 1), workflow.ErrFinished)
			close(release)
		})
		expectResult(t, c.On(0), flow, "a", 0, errBroke)
	}, flow)
}

func TestBranchWithOuterRun(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (struct{}, error) {
		return struct{}{}, workflow.Parallel(r, func(*workflow.Run) error { return workflow.Sleep(r, "rest", 30*time.Second) })
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Parked, "its own Run")
		expectResult(t, c.On(0), flow, "a", struct{}{}, nil)
	}, flow)
}

// The next build adds a step, reorders two, and lacks the one that is already undone.
func TestDeployDuringUndo(t *testing.T) {
	var w world
	var began chan struct{}
	hang := func(ctx context.Context, _, _ string, _ *string) error {
		close(began)
		<-ctx.Done()
		return ctx.Err()
	}
	first := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		_ = w.steps(r, "a")
		_, _ = workflow.Step(r, "b", w.do, "b", workflow.Undo(hang))
		_ = w.steps(r, "c")
		return 0, errBroke
	})
	next := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) { return 1, w.steps(r, "new", "b", "a") })
	runCluster(t, 1, func(c *servicetest.Cluster) {
		began = make(chan struct{})
		must(t, first.Start(c.On(0), "a", 0))
		<-began
		must(t, first.Of("a").Cancel(c.On(0)), c.Update(0, next))
		expectResult(t, c.On(0), next, "a", 0, errBroke)
		w.expect(t, "a b c -cC -bB -aA")
	}, first)
}
