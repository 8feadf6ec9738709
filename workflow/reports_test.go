// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// These tests try situations from the bug reports of other workflow engines. References are to GitHub.

// dapr/dotnet-sdk#1683: a late signal resumes a wait that has timed out.
// dapr/dotnet-sdk#1665: consecutive timers do not add up.
// microsoft/durabletask-java#203: a second start removes the timeout.
func TestLateSignalGoesToTheNextWait(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, d time.Duration) (int, error) {
		if v, err := workflow.Await(r, number, d); !errors.Is(err, workflow.ErrTimeout) {
			return -v, err
		}
		if err := errors.Join(workflow.Sleep(r, "a", 2*d), workflow.Sleep(r, "b", d)); err != nil {
			return 0, err
		}
		return workflow.Await(r.Scope("again"), number, d)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx, began := c.On(0), time.Now()
		for range 2 {
			must(t, flow.Start(ctx, "a", 5*time.Second))
			c.Pass(4 * time.Second)
		}
		must(t, number.Send(ctx, flow.Of("a"), 7))
		expectResult(t, ctx, flow, "a", 7, nil)
		if d := time.Since(began); d < 20*time.Second {
			t.Errorf("the run took %v of virtual time, want 20s", d)
		}
	}, flow)
}

// dapr/java-sdk#967: a loop over two signals ignores some.
func TestLoopOverTwoSignals(t *testing.T) {
	signals := []workflow.Signal[string]{"even", "odd"}
	flow := workflow.Define("flow", func(r *workflow.Run, n int) (all string, _ error) {
		for i := range n {
			v, err := workflow.Await(r.Scope(fmt.Sprint(i)), signals[i%2], 0)
			all += v
			if err != nil {
				return "", err
			}
		}
		return all, nil
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 6))
		for _, i := range []int{1, 3, 0, 2, 4, 5} {
			must(t, signals[i%2].Send(c.On(0), flow.Of("a"), fmt.Sprint(i)))
		}
		expectResult(t, c.On(0), flow, "a", "012345", nil)
	}, flow)
}

// dbos-inc/dbos-transact-py#744: a failure of the serializer leaves a run pending.
func TestUnencodableResultParks(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, inStep bool) (any, error) {
		if !inStep {
			return make(chan int), nil
		}
		return workflow.Step(r, "s", func(ctx context.Context, what string) (any, error) {
			_, err := w.do(ctx, what)
			return make(chan int), err
		}, "once")
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for id, inStep := range map[string]bool{"step": true, "function": false} {
			must(t, flow.Start(c.On(0), id, inStep))
			expectStatus(t, c, flow.Of(id), workflow.Parked, "cannot be stored")
		}
		c.Pass(10 * time.Second)
		w.expect(t, "once")
	}, flow)
}

func TestStepWithUnsavableResultTypeDoesNotRun(t *testing.T) {
	type receipt struct{ Done chan bool }
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, what string) (bool, error) {
		_, err := workflow.Step(r, "charge", func(ctx context.Context, what string) (receipt, error) {
			_, err := w.do(ctx, what)
			return receipt{}, err
		}, what)
		return true, err
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", "charge"))
		expectStatus(t, c, flow.Of("a"), workflow.Parked, `step "charge" has not run`)
		w.expect(t, "")
	}, flow)
}
