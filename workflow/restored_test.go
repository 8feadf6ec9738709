// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// restoring restores a backup after a delay, because the clock of each cluster begins at the same time.
func restoring(backup *bytes.Buffer, delay time.Duration) service.Option {
	return service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
		if backup.Len() == 0 { // the node has restarted
			return nil, nil
		}
		<-time.After(delay)
		return nil, s.DB.Restore(ctx, backup)
	})
}

func acceptTimeouts(t *testing.T, c *servicetest.Cluster, wantContinued int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(c.On(0), 10*time.Minute)
	defer cancel()
	got, err := ops.Workflows{Nodes: []banyan.Atom{c.Service(0).Node.Name()}}.AcceptTimeouts(ctx)
	if err != nil || got.Continued != wantContinued {
		t.Fatalf("got %+v, %v; want %d runs continued", got, err, wantContinued)
	}
}

func TestAcceptedSubscriptionsTimeOutOnTheirDays(t *testing.T) {
	needs.Time(t)
	const day = 24 * time.Hour
	var w world
	subscription := workflow.Define("subscription", func(r *workflow.Run, days int) (int, error) {
		if err := w.steps(r, "a"); err != nil {
			return 0, err
		}
		_, err := workflow.Await(r, number, time.Duration(days)*day)
		if errors.Is(err, workflow.ErrTimeout) { // nobody has canceled it
			return days, nil
		}
		return 0, err
	})
	var first, second bytes.Buffer
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for days := 1; days <= 3; days++ {
			must(t, subscription.Start(c.On(0), strconv.Itoa(days), days))
		}
		c.Pass(time.Second)
		must(t, c.Service(0).DB.Backup(c.On(0), &first))
	}, subscription)

	runService(t, 1, func(c *servicetest.Cluster) {
		c.Pass(day)
		expectStatus(t, c, subscription.Of("1"), workflow.Parked, "banyan workflow accept-timeouts")
		c.Pass(5 * time.Minute)
		acceptTimeouts(t, c, 1)
		expectResult(t, c.On(0), subscription, "1", 1, nil)
		acceptTimeouts(t, c, 0)
		must(t, c.Service(0).DB.Backup(c.On(0), &second))
		c.Kill(0)
		must(t, c.Restart(0))
		for days := 2; days <= 3; days++ {
			expectStatus(t, c, subscription.Of(strconv.Itoa(days)), workflow.Waiting, "")
			c.Pass(day)
			expectResult(t, c.On(0), subscription, strconv.Itoa(days), days, nil)
		}
	}, subscription, restoring(&first, 30*time.Second))

	// The second backup includes the acceptance of the first restore.
	runService(t, 1, func(c *servicetest.Cluster) {
		c.Pass(2*day + 5*time.Minute)
		expectStatus(t, c, subscription.Of("2"), workflow.Parked, "may have lost its signal")
		_, err := friend.Of[place.Placer]().AcceptRestore(c.On(0)) // the command is interrupted after this
		must(t, err)
		c.Pass(time.Hour)
		expectResult(t, c.On(0), subscription, "2", 2, nil)
	}, subscription, restoring(&second, 40*time.Second))
}

func TestAcceptanceWhilePausedChangesOnlyTimeouts(t *testing.T) {
	var w world
	flow := approvals(&w)
	starter := place.Jobs("accepted_starter", func(ctx context.Context, id string) error { return flow.Start(ctx, id, []string{"b"}) })
	parent := workflow.Define("accepted_parent", func(r *workflow.Run, _ int) (int, error) {
		if err := workflow.Sleep(r, "sleep", 10*time.Minute); err != nil {
			return 0, err
		}
		return workflow.Child(r, "child", flow, nil)
	})
	var undos atomic.Int32
	refused := workflow.Undo(func(context.Context, string, string, *int) error {
		undos.Add(1)
		return place.Permanent(errBroke)
	})
	stuck := workflow.Define("accepted_stuck", func(r *workflow.Run, _ int) (int, error) {
		_, err := workflow.Step(r, "a", func(context.Context, string) (int, error) { return 0, nil }, "", refused)
		return 0, errors.Join(err, errBroke)
	})
	var backup bytes.Buffer
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, flow.Start(ctx, "resent", []string{"a"}), flow.Start(ctx, "forgotten", []string{"a"}))
		must(t, parent.Start(ctx, "p", 0), stuck.Start(ctx, "s", 0))
		expectStatus(t, c, stuck.Of("s"), workflow.Parked, "broke")
		must(t, starter.Enqueue(ctx, "repeated", place.After(10*time.Minute)), c.Service(0).DB.Backup(ctx, &backup))
	}, wallets, flow, starter, parent, stuck)

	runService(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		expectStatus(t, c, flow.Of("resent"), workflow.Parked, "may have lost its signal")
		must(t, place.At("").PauseJobs(ctx, place.AllWork))
		c.Pass(time.Second)
		approve{ID: "resent", Noise: 50}.send(t, c)
		acceptTimeouts(t, c, 2)
		expectStatus(t, c, flow.Of("forgotten"), workflow.Waiting, "")
		must(t, place.At("").ResumeJobs(ctx, place.AllWork))
		expectResult(t, ctx, flow, "resent", 7, nil)
		expectResult(t, ctx, flow, "forgotten", 0, workflow.ErrTimeout)
		c.Pass(10 * time.Minute)
		expectResult(t, ctx, flow, "repeated", 0, workflow.ErrTimeout)
		expectResult(t, ctx, parent, "p", 0, workflow.ErrTimeout)
		expectStatus(t, c, stuck.Of("s"), workflow.Parked, "broke")
		if n := undos.Load(); n != 1 {
			t.Errorf("the undo that had given up has %d attempts, want 1", n)
		}
	}, wallets, flow, starter, parent, stuck, restoring(&backup, 30*time.Second))
}

// The scan of the command misses a run that has read the acceptance, but has not yet committed.
func TestRunThatParksDuringAcceptanceContinuesSoon(t *testing.T) {
	flow := approvals(&world{})
	runRestored(t, flow, 1, func(c *servicetest.Cluster) {
		_, err := friend.Of[place.Placer]().AcceptRestore(c.On(0))
		must(t, err)
		expectResult(t, c.On(0), flow, "0", 0, workflow.ErrTimeout)
	})
}

func TestAcceptanceContinuesSeveralPagesOfRuns(t *testing.T) {
	needs.Time(t)
	const runs = 520
	flow := approvals(&world{})
	runRestored(t, flow, runs, func(c *servicetest.Cluster) {
		acceptTimeouts(t, c, runs)
		c.Pass(10 * time.Second)
		if list, _, err := workflow.List(c.On(0), workflow.Failed, "", 1000); err != nil || len(list) != runs {
			t.Errorf("%d runs have timed out, want %d: %v", len(list), runs, err)
		}
	})
}

// runRestored calls f with a restored cluster whose runs have just been parked.
func runRestored(t *testing.T, flow *workflow.Workflow[[]string, int], runs int, f func(*servicetest.Cluster)) {
	var backup bytes.Buffer
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for i := range runs {
			must(t, flow.Start(c.On(0), strconv.Itoa(i), []string{"a"}))
		}
		c.Pass(time.Second)
		must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	}, flow)
	runService(t, 1, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		expectStatus(t, c, flow.Of(strconv.Itoa(runs-1)), workflow.Parked, "may have lost its signal")
		f(c)
	}, flow, restoring(&backup, 30*time.Second))
}
