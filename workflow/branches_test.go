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

func TestBranchesDoNotWaitForBusySibling(t *testing.T) {
	var w world
	var m meter
	flaky := func(ctx context.Context, what string) (string, error) {
		if workflow.Attempt(ctx) < 3 {
			return "", errBroke
		}
		return w.do(ctx, what)
	}
	leaf := workflow.Define("leaf", func(r *workflow.Run, _ int) (bool, error) { return true, workflow.Sleep(r, "rest", time.Second) })
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		return true, workflow.Parallel(r, func(r *workflow.Run) error {
			_, err := workflow.Step(r, "export", m.work, task{Takes: 50 * time.Second})
			return err
		}, func(r *workflow.Run) error {
			_, retried := workflow.Step(r, "flaky", flaky, "retried")
			_, child := workflow.Child(r, "child", leaf, 0)
			slept := errors.Join(workflow.Sleep(r, "rest", 5*time.Second), w.steps(r, "slept"))
			_, signaled := workflow.Await(r, number, 0)
			return errors.Join(retried, child, slept, signaled, w.steps(r, "signaled"))
		})
	})
	runCluster(t, 3, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(8 * time.Second)
		w.expect(t, "retried slept")
		c.Pass(35 * time.Second) // longer than a poll
		must(t, number.Send(c.On(0), flow.Of("a"), 1))
		c.Pass(100 * time.Millisecond)
		w.expect(t, "signaled")
		expectResult(t, c.On(0), flow, "a", true, nil)
		if begun, _, _ := m.read(); begun != 1 {
			t.Errorf("the busy step ran %d times", begun)
		}
	}, flow, leaf)
}

func TestFailedBranchEndsWaits(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		err := workflow.Parallel(r, func(r *workflow.Run) error {
			return errors.Join(w.steps(r, "a"), workflow.Sleep(r, "soon", 5*time.Second), errBroke)
		}, func(r *workflow.Run) error {
			_, err := addInParallel(r, 2, func(r *workflow.Run) (int, error) { return workflow.Await(r, number, 0) })
			return errors.Join(err, workflow.Sleep(r, "later", time.Hour))
		}, func(r *workflow.Run) error {
			_, err := workflow.Child(r, "child", sum, 1)
			return err
		}, func(r *workflow.Run) error {
			return errors.Join(workflow.Sleep(r.WithoutCancel(), "shielded", 20*time.Second), w.steps(r, "b"))
		})
		return 0, err
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectResult(t, c.On(0), flow, "a", 0, errBroke)
		w.expect(t, "a b -bB -aA")
		if info, err := flow.Of("a").Get(c.On(0)); err != nil || info.Status != workflow.Failed || info.Error != "broke" {
			t.Errorf("got %+v, %v, want only the error of the branch that has failed", info, err)
		}
	}, flow, sum)
}

// One branch holds a lock while it sleeps, which the other needs.
func TestBranchThatWaitsReleasesItsLock(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		lock := make(chan struct{}, 1)
		return addInParallel(r, 2, func(r *workflow.Run) (int, error) {
			lock <- struct{}{}
			defer func() { <-lock }()
			return 1, workflow.Sleep(r, "rest", 15*time.Minute)
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(3 * time.Minute)
		expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
	}, flow)
}

func TestParallelReturnsOnlyTheCause(t *testing.T) {
	flow := workflow.Define("flow", func(r *workflow.Run, shielded bool) (int, error) {
		if shielded {
			r = r.WithoutCancel()
		}
		var slept error
		err := workflow.Parallel(r,
			func(r *workflow.Run) error {
				return errors.Join(workflow.Sleep(r, "soon", time.Second), workflow.ErrCanceled)
			},
			func(r *workflow.Run) error { slept = workflow.Sleep(r, "rest", 10*time.Second); return slept })
		return 0, fmt.Errorf("%v, %v", err, errors.Is(slept, workflow.ErrCanceled))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, shielded := range []bool{false, true} {
			must(t, flow.Start(c.On(0), fmt.Sprint(shielded), shielded))
			_, err := flow.Wait(c.On(0), fmt.Sprint(shielded))
			if want := fmt.Sprint(workflow.ErrCanceled, ", ", !shielded); fmt.Sprint(err) != want {
				t.Errorf("got %q, want %q", err, want)
			}
		}
	}, flow)
}

func TestSelect(t *testing.T) {
	const word workflow.Signal[string] = "word"
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (all string, _ error) {
		for round := 0; ; round++ {
			var n int
			var s string
			i, err := workflow.Select(r, fmt.Sprint(round), 30*time.Second, number.Into(&n), word.Into(&s))
			all += fmt.Sprintf("%d:%d%s ", i, n, s)
			if errors.Is(err, workflow.ErrTimeout) {
				return all, nil
			} else if err != nil {
				return "", err
			}
		}
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx, run := c.On(0), flow.Of("a")
		must(t, word.Send(ctx, run, "x"), number.Send(ctx, run, 7), flow.Start(ctx, "a", 0))
		c.Pass(5 * time.Second)
		must(t, c.Restart(0), word.Send(c.On(0), run, "y"))
		expectResult(t, c.On(0), flow, "a", "1:0x 0:7 1:0y -1:0 ", nil)
	}, flow)
}

func TestContinueKeepsSignals(t *testing.T) {
	const signals, perCall = 20, 3
	var w world
	var ids []string
	note := func(ctx context.Context, _ int) (bool, error) {
		ids = append(ids, workflow.StepID(ctx))
		return true, nil
	}
	flow := workflow.Define("flow", func(r *workflow.Run, read int) (int, error) {
		_, err := workflow.Step(r, "note", note, 0)
		err = errors.Join(err, w.steps(r, fmt.Sprint(read)))
		if err != nil {
			return 0, err
		}
		for i := range perCall {
			n, err := workflow.Await(r.Scope(fmt.Sprint(i)), number, 0)
			if err != nil || n != read {
				return n, err
			}
			read++
			if read == signals {
				return read, nil
			}
		}
		return 0, workflow.Continue(r, read)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for i := range signals {
			must(t, number.Send(ctx, flow.Of("a"), i))
		}
		must(t, flow.Start(ctx, "a", 0))
		expectResult(t, ctx, flow, "a", signals, nil)
		w.expect(t, "0 3 6 9 12 15 18")
		if ids[0] == ids[1] {
			t.Errorf("a step has the id %s before and after Continue", ids[0])
		}

		for i := range perCall {
			must(t, number.Send(ctx, flow.Of("canceled"), i))
		}
		must(t, flow.Start(ctx, "canceled", 0))
		expectStatus(t, c, flow.Of("canceled"), workflow.Waiting, "")
		must(t, flow.Of("canceled").Cancel(ctx))
		expectResult(t, ctx, flow, "canceled", 0, workflow.ErrCanceled)
		w.expect(t, "0 3 -33")
	}, flow)
}
