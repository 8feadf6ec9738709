// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// approve sends a signal from a turn, after some that the run does not read.
type approve struct {
	ID    string
	Noise int
}

const noise workflow.Signal[int] = "noise"

func (m approve) Call(_ *wallet, self *banyan.Self) (bool, error) {
	run := workflow.Ref{Workflow: "approval", ID: m.ID}
	for range m.Noise {
		if err := noise.Send(self, run, 0); err != nil {
			return false, err
		}
	}
	return true, number.Send(self, run, 7)
}

func init() { banyan.RegisterCall[approve]("%approve") }

func (m approve) send(t *testing.T, c *servicetest.Cluster) {
	t.Helper()
	_, err := banyan.Call(c.On(0), wallets.Of(m.ID), m)
	must(t, err)
}

func approvals(w *world) *workflow.Workflow[[]string, int] {
	return workflow.Define("approval", func(r *workflow.Run, steps []string) (int, error) {
		if err := w.steps(r, steps...); err != nil {
			return 0, err
		}
		return workflow.Await(r, number, 10*time.Second)
	})
}

func TestTimelySignalBeatsTimeout(t *testing.T) {
	const runs = 12
	flow := approvals(&world{})
	runCluster(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for i := range runs + 1 {
			must(t, flow.Start(ctx, strconv.Itoa(i), nil))
		}
		c.Pass(time.Second)
		must(t, place.At("").PauseJobs(ctx, place.AllWork))
		c.Pass(time.Second)
		for i := range runs {
			approve{ID: strconv.Itoa(i), Noise: 3}.send(t, c)
		}
		_, err := place.At("").Reshard(ctx, "wallet", 8)
		must(t, err)
		c.Pass(15 * time.Second)
		c.Kill(2)
		must(t, place.At("").ResumeJobs(ctx, place.AllWork))
		for i := range runs {
			expectResult(t, ctx, flow, strconv.Itoa(i), 7, nil)
		}
		expectResult(t, ctx, flow, strconv.Itoa(runs), 0, workflow.ErrTimeout)

		// What the split has left of the first signal must not hold up another wait.
		must(t, flow.Of("0").Delete(ctx), flow.Start(ctx, "0", nil))
		expectResult(t, ctx, flow, "0", 0, workflow.ErrTimeout)
	}, wallets, flow)
}

// A transaction writes its signal to the shard of the run. Behind many other posts, it waits in the backlog there.
func TestSignalOfTransactionBeatsTimeout(t *testing.T) {
	flow := approvals(&world{})
	for _, ahead := range []int{0, 1500} {
		runCluster(t, 1, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			must(t, flow.Start(ctx, "approved", nil), flow.Start(ctx, "ignored", nil))
			c.Pass(time.Second)
			must(t, c.Service(0).DB.Update(ctx, func(tx *db.Tx) (err error) {
				for range ahead {
					err = errors.Join(err, noise.Send(tx.Context(), flow.Of("approved"), 0))
				}
				return errors.Join(err, number.Send(tx.Context(), flow.Of("approved"), 7))
			}))
			expectResult(t, ctx, flow, "ignored", 0, workflow.ErrTimeout)
			c.Pass(time.Minute)
			if info, err := flow.Of("approved").Get(ctx); err != nil || info.Status == workflow.Failed {
				t.Errorf("behind %d signals: got %+v, %v", ahead, info, err)
			}
		}, flow)
	}
}

func TestTimelySignalBeatsTimeoutAfterOutage(t *testing.T) {
	const runs = 6
	flow := approvals(&world{})
	runCluster(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for i := range runs {
			must(t, flow.Start(ctx, strconv.Itoa(i), nil))
		}
		c.Pass(time.Second)
		must(t, place.At("").PauseJobs(ctx, place.AllWork))
		c.Pass(time.Second)
		for i := range runs {
			approve{ID: strconv.Itoa(i), Noise: 50}.send(t, c)
		}
		must(t, place.At("").ResumeJobs(ctx, place.AllWork))
		c.Kill(1) // each signal is still behind its backlog
		c.Kill(2)
		c.Pass(time.Minute)
		must(t, c.Restart(1))
		for i := range runs {
			expectResult(t, ctx, flow, strconv.Itoa(i), 7, nil)
		}
	}, wallets, flow)
}

// The turn is nearly as large as one can be.
func TestSignalThatCannotArriveParksItsRun(t *testing.T) {
	needs.Time(t)
	flow := approvals(&world{})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", nil))
		approve{ID: "a", Noise: 7000}.send(t, c)
		c.Pass(time.Minute)
		expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
		c.Pass(11 * time.Minute)
		expectStatus(t, c, flow.Of("a"), workflow.Parked, "waiting in an outbox")
		must(t, flow.Of("a").Retry(c.On(0)))
		expectResult(t, c.On(0), flow, "a", 0, workflow.ErrTimeout)
	}, wallets, flow)
}

func TestRestoreUndoesNothingForALostSignal(t *testing.T) {
	var w world
	flow := approvals(&w)
	starter := place.Jobs("starter", func(ctx context.Context, id string) error { return flow.Start(ctx, id, []string{"b"}) })
	var backup bytes.Buffer
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, flow.Start(ctx, "shipped", []string{"a"}), flow.Start(ctx, "forgotten", []string{"a"}), flow.Start(ctx, "free", nil))
		c.Pass(time.Second)
		must(t, starter.Enqueue(ctx, "repeated", place.After(10*time.Second)), c.Service(0).DB.Backup(ctx, &backup))
	}, flow, starter)
	w.expect(t, "a a")

	restore := service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
		<-time.After(30 * time.Second) // the clock of each cluster begins at the same time
		return nil, s.DB.Restore(ctx, &backup)
	})
	runService(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		expectResult(t, ctx, flow, "free", 0, workflow.ErrTimeout)
		expectStatus(t, c, flow.Of("shipped"), workflow.Parked, "may have lost its signal")
		must(t, number.Send(ctx, flow.Of("shipped"), 7))
		expectResult(t, ctx, flow, "shipped", 7, nil)
		w.expect(t, "b")

		must(t, flow.Of("forgotten").Retry(ctx), flow.Start(ctx, "new", []string{"a"}))
		expectResult(t, ctx, flow, "forgotten", 0, workflow.ErrTimeout)
		expectResult(t, ctx, flow, "new", 0, workflow.ErrTimeout)
		expectStatus(t, c, flow.Of("repeated"), workflow.Parked, "may have lost its signal")
	}, flow, starter, restore)
}
