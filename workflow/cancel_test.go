// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// inTurn runs the function of turnScript in a turn of a wallet.
type inTurn struct{}

var turnScript func(*banyan.Self) error

func (inTurn) Call(w *wallet, self *banyan.Self) (bool, error) { return true, turnScript(self) }

type refill struct{}

func (refill) Cast(*wallet, *banyan.Self) error { return nil }

func init() { banyan.RegisterCall[inTurn]("%in_turn") }

func doInTurn(t *testing.T, c *servicetest.Cluster, f func(*banyan.Self) error) {
	t.Helper()
	turnScript = f
	_, err := banyan.Call(c.On(0), wallets.Of("desk"), inTurn{})
	must(t, err)
}

func TestCancelOvertakesStart(t *testing.T) {
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx, node := c.On(0), place.At("n0@sim")
		doInTurn(t, c, func(self *banyan.Self) error { return sum.Of("posted").Cancel(self) })
		c.Pass(time.Minute)
		must(t, sum.Start(ctx, "posted", 1))
		expectResult(t, ctx, sum, "posted", 0, workflow.ErrCanceled)

		must(t, node.PauseJobs(ctx, place.AllWork))
		c.Pass(time.Second)
		doInTurn(t, c, func(self *banyan.Self) error { return sum.Start(self, "called", 1) })
		is(t, sum.Of("called").Cancel(ctx), workflow.ErrNotFound)
		is(t, sum.Of("mistyped").Cancel(ctx), workflow.ErrNotFound)
		must(t, node.ResumeJobs(ctx, place.AllWork))
		expectResult(t, ctx, sum, "called", 0, workflow.ErrCanceled)

		c.Pass(time.Second)
		doInTurn(t, c, func(self *banyan.Self) error { return sum.Start(self, "mistyped", 0) })
		expectResult(t, ctx, sum, "mistyped", 0, nil)
	}, sum, wallets)
}

func TestFullMailbox(t *testing.T) {
	const signals = 103
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		if err := workflow.Sleep(r, "collect", 12*time.Minute); err != nil {
			return 0, err
		}
		for i := range signals {
			if n, err := workflow.Await(r.Scope(fmt.Sprint(i)), number, 0); err != nil || n != i {
				return n, err
			}
		}
		return signals, nil
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, id := range []string{"read", "canceled"} {
			doInTurn(t, c, func(self *banyan.Self) (err error) {
				for i := range signals {
					err = errors.Join(err, number.Send(self, flow.Of(id), i))
				}
				return errors.Join(err, flow.Start(self, id, 0))
			})
		}
		c.Pass(5 * time.Second)
		is(t, number.Send(c.On(0), flow.Of("read"), -1), place.ErrOutboxFull)
		doInTurn(t, c, func(self *banyan.Self) error { return flow.Of("canceled").Cancel(self) })
		expectStatus(t, c, flow.Of("canceled"), workflow.Canceled, "")
		c.Pass(12 * time.Minute)
		expectResult(t, c.On(0), flow, "read", signals, nil)
		discardAll(t, c, 0)
	}, flow, wallets)
}

func TestCancelOfFailingStep(t *testing.T) {
	var w world
	var fixed atomic.Bool
	ship := func(ctx context.Context, how string) (string, error) {
		switch {
		case fixed.Load():
			return w.do(ctx, "ship")
		case how == "in doubt":
			return "", place.Temporary(errBroke)
		}
		return "", errBroke
	}
	flow := workflow.Define("flow", func(r *workflow.Run, how string) (string, error) {
		opts := []workflow.StepOption{workflow.RetryFor(48 * time.Hour)}
		if how == "with an undo" {
			opts = append(opts, workflow.Undo(w.undo))
		}
		err := w.steps(r, "a")
		if err == nil {
			_, err = workflow.Step(r, "ship", ship, how, opts...)
		}
		if err == nil {
			err = workflow.Sleep(r, "rest", time.Hour)
		}
		_, told := workflow.Step(r.WithoutCancel(), "tell", w.do, "tell", workflow.Undo(w.undo))
		return "", errors.Join(err, told, workflow.Sleep(r.WithoutCancel(), "linger", 10*time.Second))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for how, effects := range map[string]string{
			"plain error":  "a ship tell -tellTELL -aA",
			"in doubt":     "a ship tell -tellTELL -aA",
			"with an undo": "a -with an undo tell -tellTELL -aA",
		} {
			fixed.Store(false)
			must(t, flow.Start(c.On(0), how, how))
			c.Pass(5 * time.Second)
			must(t, flow.Of(how).Cancel(c.On(0)))
			fixed.Store(true)
			c.Pass(8 * time.Second)
			if info, err := flow.Of(how).Get(c.On(0)); err != nil || !info.Canceled || info.Status != workflow.Waiting {
				t.Errorf("%s: %+v, %v", how, info, err)
			}
			expectResult(t, c.On(0), flow, how, "", workflow.ErrCanceled)
			w.expect(t, effects)
		}
	}, flow)
}

func TestCancelOfParkedRun(t *testing.T) {
	var w world
	text := func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil }
	problems := map[string]func(*workflow.Run) error{
		"bug": func(*workflow.Run) error { panic("bug") },
		"does not fit": func(r *workflow.Run) error {
			_, err := workflow.Await[wallet](r, "number", 0)
			return err
		},
		"cannot be stored": func(r *workflow.Run) error {
			_, err := workflow.Step(r, "large", text, 1<<20)
			return err
		},
		"two steps": func(r *workflow.Run) error { return w.steps(r, "a") },
		"exceeds the limit": func(r *workflow.Run) (err error) {
			for i := 0; err == nil; i++ {
				_, err = workflow.Step(r, fmt.Sprint(i), text, 200<<10)
			}
			return err
		},
	}
	flow := workflow.Define("flow", func(r *workflow.Run, problem string) (bool, error) {
		if err := w.steps(r, "a"); err != nil {
			return false, err
		}
		return true, problems[problem](r)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for problem := range problems {
			must(t, number.Send(c.On(0), flow.Of(problem), 1), flow.Start(c.On(0), problem, problem))
			expectStatus(t, c, flow.Of(problem), workflow.Parked, problem)
			must(t, flow.Of(problem).Cancel(c.On(0)))
			expectResult(t, c.On(0), flow, problem, false, workflow.ErrCanceled)
			w.expect(t, "a -aA")
		}
	}, flow)
}

// The waiting steps together exceed a commit.
func TestCancelAndRetryOfLargeRun(t *testing.T) {
	needs.Time(t)
	const branches = 30
	var fixed atomic.Bool
	var undone atomic.Int32
	pending := func(context.Context, []byte) (bool, error) {
		<-time.After(time.Second) // so that all begin
		if fixed.Load() {
			return true, nil
		}
		return false, place.NotNow(errBroke, time.Hour)
	}
	undo := workflow.Undo(func(context.Context, []byte, string, *bool) error { undone.Add(1); return nil })
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		_, err := addInParallel(r, branches, func(r *workflow.Run) (int, error) {
			_, err := workflow.Step(r, "upload", pending, make([]byte, 130<<10), undo)
			return 1, err
		})
		return 0, errors.Join(err, workflow.Sleep(r, "rest", time.Hour))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
		fixed.Store(true)
		must(t, flow.Of("a").Cancel(c.On(0)), flow.Of("a").Retry(c.On(0)))
		expectResult(t, c.On(0), flow, "a", 0, workflow.ErrCanceled)
		if undone.Load() != branches {
			t.Errorf("%d of %d steps are undone", undone.Load(), branches)
		}
	}, flow)
}

// The job learns of the cancellation only from the commit that begins the child.
func TestNoChildStartsAfterCancel(t *testing.T) {
	var m meter
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		if err := m.sequence(r, 1, 3*time.Second); err != nil {
			return 0, err
		}
		return workflow.Child(r, "child", sum, 0)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Second)
		must(t, flow.Of("a").Cancel(c.On(0)))
		expectResult(t, c.On(0), flow, "a", 0, workflow.ErrCanceled)
		if list, _, err := workflow.List(c.On(0), "", "", 10); err != nil || len(list) != 1 {
			t.Errorf("got the runs %+v, %v, want only the parent", list, err)
		}
	}, flow, sum)
}
