// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// These tests try situations from the bug reports of other workflow engines. References are to GitHub.

// addInParallel runs f in n branches, and adds their results.
func addInParallel(r *workflow.Run, n int, f func(*workflow.Run) (int, error)) (int, error) {
	var total atomic.Int64
	var branches []func(*workflow.Run) error
	for i := range n {
		branches = append(branches, func(r *workflow.Run) error {
			v, err := f(r.Scope(fmt.Sprint(i)))
			total.Add(int64(v))
			return err
		})
	}
	err := workflow.Parallel(r, branches...)
	return int(total.Load()), err
}

// dapr/dotnet-sdk#1129, temporalio/sdk-go#2134: several waits for one signal lose values.
// dapr/dotnet-sdk#1552: a restart during the wait.
func TestBranchesShareASignal(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, n int) (int, error) {
		return addInParallel(r, n, func(r *workflow.Run) (int, error) { return workflow.Await(r, number, 0) })
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 5), number.Send(c.On(0), flow.Of("a"), 1), c.Restart(0))
		for _, v := range []int{10, 100, 1000, 10000} {
			must(t, number.Send(c.On(0), flow.Of("a"), v))
		}
		expectResult(t, c.On(0), flow, "a", 11111, nil)
	}, flow)
}

// temporalio/sdk-go#213: the cancellation of a tree of children hangs.
// temporalio/sdk-go#343: a child is canceled just before its parent.
func TestCancelTreeOfChildren(t *testing.T) {
	var tree *workflow.Workflow[int, int]
	tree = workflow.Define("tree", func(r *workflow.Run, depth int) (int, error) {
		if depth == 0 {
			return workflow.Await(r, number, 0)
		}
		return addInParallel(r, 3, func(r *workflow.Run) (int, error) { return workflow.Child(r, "c", tree, depth-1) })
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx, root := c.On(0), tree.Of("root")
		must(t, tree.Start(ctx, root.ID, 2))
		expectStatus(t, c, root, workflow.Waiting, "")
		info, err := root.Get(ctx)
		must(t, err, info.Steps[0].Child.Cancel(ctx), root.Cancel(ctx))
		expectResult(t, ctx, tree, root.ID, 0, workflow.ErrCanceled)
		if list, _, err := workflow.List(ctx, workflow.Canceled, "", 20); err != nil || len(list) != 1+3+9 {
			t.Errorf("got %d canceled runs, %v; want 13", len(list), err)
		}
	}, tree)
}

// temporalio/sdk-go#1190: a crash with 128 children in parallel.
func TestManyChildrenAtOnce(t *testing.T) {
	leaf := workflow.Define("leaf", func(_ *workflow.Run, n int) (int, error) { return n, nil })
	flow := workflow.Define("flow", func(r *workflow.Run, n int) (int, error) {
		return addInParallel(r, n, func(r *workflow.Run) (int, error) { return workflow.Child(r, "c", leaf, 1) })
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 128))
		expectResult(t, c.On(0), flow, "a", 128, nil)
	}, flow, leaf)
}
