// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// A parked run calls its function again. A branch that retries a step then commits, which is not yet progress.
func TestProblemIsLoggedOnce(t *testing.T) {
	// The nodes write to the log of the test, which only another process can read.
	out, code, isChild := runInChild(t, func() { parkBesideRetries(t) }, "-test.v")
	if isChild {
		return
	}
	if n := strings.Count(out, "workflow run parked"); code != 0 || n != 1 {
		t.Errorf("the problem was logged %d times, want once (exit code %d):\n%s", n, code, out)
	}
}

func parkBesideRetries(t *testing.T) {
	var attempts atomic.Int64
	retrying := func(r *workflow.Run) error {
		_, err := workflow.Step(r, "charge", func(context.Context, int) (int, error) {
			attempts.Add(1)
			return 0, errors.New("the bank is down")
		}, 0)
		return err
	}
	parking := func(r *workflow.Run) error {
		time.Sleep(10 * time.Millisecond) //lint:sleep virtual time, in which the other branch begins its attempt
		_, err := workflow.Step(r, "open", func(context.Context, int) (chan int, error) {
			return make(chan int), nil
		}, 0)
		return err
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return 0, workflow.Parallel(r, retrying, parking)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		// The run is not parked during an attempt of the other branch. Look before its first retry.
		c.Pass(30 * time.Millisecond)
		info, err := flow.Of("a").Get(c.On(0))
		if err != nil || info.Status != workflow.Parked || !strings.Contains(info.Problem, "cannot be stored") {
			t.Errorf("want a run that is parked because its result cannot be stored: %+v, %v", info, err)
		}
		before := attempts.Load()
		c.Pass(time.Minute)
		if attempts.Load() == before {
			t.Error("the other branch has made no attempt while the run was parked")
		}
	}, flow)
}
