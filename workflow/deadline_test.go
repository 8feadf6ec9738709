// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// door is opened by a step. Until it is online, the step returns err, or hangs if that is nil.
type door struct {
	err    error
	online atomic.Bool
	opened atomic.Int32
}

func (d *door) open(ctx context.Context, _ int) (bool, error) {
	switch {
	case d.online.Load():
		d.opened.Add(1)
		return true, nil
	case d.err != nil:
		return false, d.err
	}
	<-ctx.Done()
	return false, ctx.Err()
}

func infoWithStatus(t *testing.T, c *servicetest.Cluster, run workflow.Ref, want workflow.Status) workflow.Info {
	t.Helper()
	info, err := run.Get(c.On(0))
	if err != nil || info.Status != want {
		t.Errorf("got %+v, %v, want the status %s", info, err, want)
	}
	return info
}

func TestDeadlineEndsAStep(t *testing.T) {
	doors := map[string]*door{
		"offline":   {err: registry.ErrOffline},
		"throttled": {err: place.NotNow(errors.New("429"), time.Hour)},
		"fails":     {err: errors.New("jammed")},
		"hangs":     {},
	}
	flow := workflow.Define("visit", func(r *workflow.Run, name string) (string, error) {
		_, err := workflow.Step(r, "open", doors[name].open, 0, workflow.Deadline(time.Minute), workflow.Timeout(time.Hour))
		return fmt.Sprint(errors.Is(err, context.DeadlineExceeded), " ", place.Classify(err).Maybe), nil
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for name := range doors {
			must(t, flow.Start(c.On(0), name, name))
		}
		c.Pass(12 * time.Minute)
		for _, d := range doors {
			d.online.Store(true)
		}
		c.Pass(2 * time.Hour)
		for name, d := range doors {
			info := infoWithStatus(t, c, flow.Of(name), workflow.Completed)
			got, err := flow.Wait(c.On(0), name)
			if want := "true true"; err != nil || got != want || d.opened.Load() != 0 {
				t.Errorf("%s: got %q, %v and %d openings, want %q and none", name, got, err, d.opened.Load(), want)
			}
			if took := info.Finished.Sub(info.Started); took.Round(time.Second) != time.Minute {
				t.Errorf("%s: the run took %v, want a minute", name, took)
			}
		}
	}, flow)
}

// The job of the run returns to its queue before the step has had an attempt.
func TestDeadlineCountsTheWaitForALimit(t *testing.T) {
	var d door
	d.online.Store(true)
	flow := workflow.Define("visit", func(r *workflow.Run, _ int) (bool, error) {
		for i := range 5 {
			if _, err := workflow.Step(r, fmt.Sprint("open", i), d.open, 0); err != nil {
				return false, err
			}
		}
		return true, nil
	}, workflow.Jobs(place.Rate(1, 10*time.Minute), place.Deadline(time.Minute)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Hour)
		infoWithStatus(t, c, flow.Of("a"), workflow.Failed)
		if _, err := flow.Wait(c.On(0), "a"); !errors.Is(err, context.DeadlineExceeded) || d.opened.Load() > 2 {
			t.Errorf("got %v after %d steps, want the deadline after the burst", err, d.opened.Load())
		}
	}, flow)
}

func TestOnlyARetryRenewsADeadline(t *testing.T) {
	d := door{err: registry.ErrOffline}
	countClosed := workflow.UndoCall(wallets.Of("closed"), add{1})
	flow := workflow.Define("visit", func(r *workflow.Run, _ int) (bool, error) {
		if _, err := workflow.Step(r, "open", d.open, 0, countClosed); err != nil {
			return false, err
		}
		return true, workflow.Sleep(r, "stay", time.Hour)
	}, workflow.Jobs(place.Deadline(time.Minute)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := flow.Of("a")
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(12 * time.Minute)
		if info := infoWithStatus(t, c, run, workflow.Parked); !strings.Contains(info.Problem, "the deadline has passed") {
			t.Errorf("got the problem %q, want the deadline", info.Problem)
		}
		d.online.Store(true)
		must(t, run.Cancel(c.On(0)))
		c.Pass(2 * time.Hour)
		infoWithStatus(t, c, run, workflow.Parked)
		if n := d.opened.Load(); n != 0 {
			t.Errorf("the door was opened %d times after the deadline", n)
		}

		must(t, run.Retry(c.On(0)))
		c.Pass(time.Minute)
		infoWithStatus(t, c, run, workflow.Canceled)
		closed, err := banyan.Call(c.On(0), wallets.Of("closed"), add{})
		must(t, err)
		if d.opened.Load() != 1 || closed != 1 {
			t.Errorf("the door was opened %d times and closed %d times, want once each", d.opened.Load(), closed)
		}
	}, flow, wallets)
}

func TestCanceledRunDoesNotWaitForAThrottledStep(t *testing.T) {
	throttled := place.NotNow(errors.New("429"), time.Minute)
	var undone atomic.Int32
	undos := map[string]workflow.StepOption{
		"Undo":     workflow.Undo(func(context.Context, int, string, *bool) error { undone.Add(1); return nil }),
		"UndoByID": workflow.UndoByID(func(context.Context, int, string) error { undone.Add(1); return nil }),
	}
	model := door{err: throttled}
	flow := workflow.Define("ask", func(r *workflow.Run, undo string) (bool, error) {
		return workflow.Step(r, "ask", model.open, 0, undos[undo], workflow.MaxAttempts(1))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for undo := range undos {
			must(t, flow.Start(c.On(0), undo, undo))
			c.Pass(150 * time.Second)
			must(t, flow.Of(undo).Cancel(c.On(0)))
			c.Pass(time.Second)
			infoWithStatus(t, c, flow.Of(undo), workflow.Canceled)
		}
		model.online.Store(true)
		c.Pass(time.Hour)
		if model.opened.Load() != 0 || undone.Load() != 2 {
			t.Errorf("got %d answers and %d undos, want only an undo for each run", model.opened.Load(), undone.Load())
		}
	}, flow)
}

func TestUndoOutlastsAnOutage(t *testing.T) {
	var outageEnds atomic.Int64
	var reserved atomic.Int32
	reserve := func(context.Context, int) (bool, error) {
		reserved.Add(1)
		return true, nil
	}
	release := func(context.Context, int, string, *bool) error {
		if time.Now().Unix() < outageEnds.Load() {
			return fmt.Errorf("release: %w", syscall.ECONNREFUSED)
		}
		reserved.Add(-1)
		return nil
	}
	flow := workflow.Define("order", func(r *workflow.Run, _ int) (bool, error) {
		if _, err := workflow.Step(r, "reserve", reserve, 0, workflow.Undo(release)); err != nil {
			return false, err
		}
		return false, errors.New("sold out")
	}, workflow.Jobs(place.Deadline(time.Minute)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		expectFailing := func(want int) {
			t.Helper()
			if got := friend.Of[place.Placer]().Outbox(c.Service(0).Placer).Failing; got != want {
				t.Errorf("got %d failing undos for the alarm, want %d", got, want)
			}
		}
		outageEnds.Store(time.Now().Add(30 * time.Minute).Unix())
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(29 * time.Minute)
		infoWithStatus(t, c, flow.Of("a"), workflow.Compensating)
		expectFailing(1)
		c.Pass(5 * time.Minute)
		infoWithStatus(t, c, flow.Of("a"), workflow.Failed)
		expectFailing(0)
		if n := reserved.Load(); n != 0 {
			t.Errorf("%d reservations are left", n)
		}
	}, flow)
}

func TestDeadlineAtATime(t *testing.T) {
	doors := map[time.Duration]*door{-time.Minute: {}, 0: {}, 10 * time.Minute: {err: place.NotNow(errJammed, time.Minute)}}
	doors[-time.Minute].online.Store(true)
	doors[0].online.Store(true)
	var began time.Time
	flow := workflow.Define("visit", func(r *workflow.Run, within time.Duration) (bool, error) {
		return workflow.Step(r, "open", doors[within].open, 0, workflow.Deadline(time.Until(began.Add(within))))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		began = time.Now()
		for within := range doors {
			must(t, flow.Start(c.On(0), within.String(), within))
		}
		c.Pass(time.Hour)
		for within, d := range doors {
			info := infoWithStatus(t, c, flow.Of(within.String()), workflow.Failed)
			_, err := flow.Wait(c.On(0), within.String())
			took := info.Finished.Sub(began).Round(time.Second)
			if !errors.Is(err, context.DeadlineExceeded) || d.opened.Load() != 0 || took != max(within, 0) {
				t.Errorf("%v: got %v after %v and %d openings", within, err, took, d.opened.Load())
			}
			if errors.Is(err, errJammed) != (d.err != nil) {
				t.Errorf("%v: got %v, whose last error was %v", within, err, d.err)
			}
		}
	}, flow)
}

var errJammed = errors.New("the door is jammed")

func init() { banyan.RegisterError("test_jammed", errJammed) }

func TestRunWithTwoExpiredBranchesKeepsItsProblem(t *testing.T) {
	d := door{err: registry.ErrOffline}
	undo := workflow.UndoCall(wallets.Of("closed"), add{1}) // it needs the outcome
	var calls atomic.Int32
	flow := workflow.Define("visit", func(r *workflow.Run, _ int) (bool, error) {
		late := []string{"front", "back"}[calls.Add(1)%2]
		open := func(name string) func(*workflow.Run) error {
			return func(r *workflow.Run) error {
				if name == late && d.online.Load() {
					time.Sleep(time.Millisecond) //lint:sleep virtual time; the branches take turns at coming first
				}
				_, err := workflow.Step(r, name, d.open, 0, undo, workflow.Deadline(5*time.Second))
				return err
			}
		}
		return true, workflow.Parallel(r, open("front"), open("back"))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := flow.Of("a")
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Minute)
		d.online.Store(true)
		first := infoWithStatus(t, c, run, workflow.Parked).Problem
		for range 20 {
			c.Pass(time.Minute)
			if got := infoWithStatus(t, c, run, workflow.Parked).Problem; got != first {
				t.Fatalf("the problem has changed from %q to %q", first, got)
			}
		}
		must(t, run.Retry(c.On(0)))
		c.Pass(time.Minute)
		infoWithStatus(t, c, run, workflow.Completed)
	}, flow)
}

// The branch that expires parks the run, and so keeps the other from using its retry.
func TestRetriesEndBranchesThatExpireInTurns(t *testing.T) {
	d := door{err: registry.ErrOffline}
	undo := workflow.UndoCall(wallets.Of("closed"), add{1}) // it needs the outcome
	var late atomic.Value
	late.Store("back")
	flow := workflow.Define("visit", func(r *workflow.Run, _ int) (bool, error) {
		open := func(name string) func(*workflow.Run) error {
			return func(r *workflow.Run) error {
				if name == late.Load() {
					time.Sleep(time.Millisecond) //lint:sleep virtual time, in which the other branch parks the run
				}
				_, err := workflow.Step(r, name, d.open, 0, undo, workflow.Deadline(5*time.Second))
				return err
			}
		}
		return true, workflow.Parallel(r, open("front"), open("back"))
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		run := flow.Of("a")
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Minute)
		d.online.Store(true)
		for _, retried := range []string{"front", "back"} {
			infoWithStatus(t, c, run, workflow.Parked)
			late.Store(retried)
			must(t, run.Retry(c.On(0)))
			c.Pass(time.Minute)
		}
		infoWithStatus(t, c, run, workflow.Completed)
	}, flow)
}
