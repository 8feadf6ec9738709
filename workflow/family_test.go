// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// nest returns a workflow that runs itself as a child as often as its input says, and then calls leaf.
func nest(leaf func(*workflow.Run) error, opts ...workflow.Option) (w *workflow.Workflow[int, int]) {
	return workflow.Define("nest", func(r *workflow.Run, depth int) (int, error) {
		if depth == 0 {
			return 0, leaf(r)
		}
		return workflow.Child(r, "child", w, depth-1)
	}, opts...)
}

func expectRuns(t *testing.T, c *servicetest.Cluster, want int) {
	t.Helper()
	c.Pass(3 * time.Second)
	if list, _, err := workflow.List(c.On(0), "", "", 100); err != nil || len(list) != want {
		t.Fatalf("%d runs are stored, want %d: %v", len(list), want, err)
	}
}

func TestDoubtReachesEveryAncestor(t *testing.T) {
	var p provider
	payment := nest(func(r *workflow.Run) error {
		_, err := workflow.Step(r, "charge", p.charge, "timeout", workflow.MaxAttempts(1), workflow.Timeout(time.Second))
		return err
	})
	order := workflow.Define("order", func(r *workflow.Run, depth int) (int, error) {
		return workflow.Child(r, "pay", payment, depth, workflow.UndoCall(wallets.Of("ann"), add{1}))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for depth := range 3 {
			id := strconv.Itoa(depth)
			must(t, order.Start(c.On(0), id, depth))
			expectStatus(t, c, order.Of(id), workflow.Parked, "step in doubt")
		}
	}, wallets, payment, order)
}

func TestDeleteErasesDescendants(t *testing.T) {
	leaf := workflow.Define("leaf", func(*workflow.Run, int) (int, error) { return 0, nil })
	// The runs in the middle would expire first.
	middle := nest(func(r *workflow.Run) error {
		_, err := workflow.Child(r, "leaf", leaf, 0)
		return err
	}, workflow.Keep(time.Second))
	loop := workflow.Define("loop", func(r *workflow.Run, rounds int) (int, error) {
		if _, err := workflow.Child(r, "child", middle, 1); err != nil || rounds == 1 {
			return 0, err
		}
		return 0, workflow.Continue(r, rounds-1)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, loop.Start(c.On(0), "a", 3), loop.Start(c.On(0), "other", 1))
		expectRuns(t, c, 10+4)
		must(t, loop.Of("a").Delete(c.On(0)))
		expectRuns(t, c, 4)
		must(t, place.At("").Delete(c.On(0), "banyan_workflow", "loop/other"))
		expectRuns(t, c, 0)
	}, leaf, middle, loop)
}

func TestDeletedRunLetsItsChildUndo(t *testing.T) {
	var w world
	flow := nest(func(r *workflow.Run) error {
		return errors.Join(w.steps(r, "a"), workflow.Sleep(r.WithoutCancel(), "rest", 8*time.Second), errBroke)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 1))
		expectRuns(t, c, 2)
		must(t, flow.Of("a").Abandon(c.On(0)), flow.Of("a").Delete(c.On(0)))
		expectRuns(t, c, 1)
		expectRuns(t, c, 0)
		w.expect(t, "a -aA")
	}, flow)
}
