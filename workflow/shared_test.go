// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// oneStep returns a workflow whose only step takes as long as its input.
func (m *meter) oneStep(name string, step workflow.StepOption, opts ...place.JobOption) *workflow.Workflow[time.Duration, bool] {
	return workflow.Define(name, func(r *workflow.Run, takes time.Duration) (bool, error) {
		return workflow.Step(r, "work", m.work, task{r.ID(), takes}, step)
	}, workflow.Jobs(opts...))
}

func (m *meter) expectRate(t *testing.T, n int, period time.Duration) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := n; i < len(m.starts); i++ {
		if d := m.starts[i].Sub(m.starts[i-n]); d < period {
			t.Fatalf("%d attempts began within %v of virtual time", n+1, d)
		}
	}
}

func TestStepsAndJobsShareALimit(t *testing.T) {
	const each = 6
	for name, limit := range map[string]place.JobOption{"Limit": place.Limit(2), "Rate": place.Rate(4, 2*time.Second)} {
		t.Run(name, func(t *testing.T) {
			var m meter
			shared := place.Shared("carrier", limit)
			bySteps := m.oneStep("steps", workflow.AsJob(shared))
			onWorkers := m.oneStep("workers", workflow.AsJob(shared), place.Role("worker"))
			whole := m.oneStep("whole", workflow.Timeout(time.Minute), shared)
			job := place.Jobs("job", func(ctx context.Context, takes time.Duration) error {
				_, err := m.work(ctx, task{"job", takes})
				return err
			}, shared)
			flows := []*workflow.Workflow[time.Duration, bool]{bySteps, onWorkers, whole}
			runCluster(t, 3, func(c *servicetest.Cluster) {
				c.AddWithRoles("worker")
				for i := range each {
					must(t, job.Enqueue(c.On(0), time.Second+time.Duration(i)))
					for _, flow := range flows {
						must(t, flow.Start(c.On(0), fmt.Sprint(i), time.Second))
					}
				}
				c.Pass(14 * time.Second) // the limit allows them in 12
				m.expect(t, 4*each, 0)
				if name == "Rate" {
					m.expectRate(t, 4, 2*time.Second)
				} else if _, peak, _ := m.read(); peak != 2 {
					t.Errorf("%d attempts at a time, want 2", peak)
				}
			}, bySteps, onWorkers, whole, job)
		})
	}
}

// Far more runs wait for the limit than their workflow has slots.
func TestBacklogOfSharedLimitDelaysNoOtherRun(t *testing.T) {
	const backlog = 60
	var m meter
	var calls atomic.Int32
	limited := workflow.AsJob(place.Shared("model", place.Rate(2, time.Second)))
	flow := workflow.Define("flow", func(r *workflow.Run, waits bool) (bool, error) {
		calls.Add(1)
		if !waits {
			return true, nil
		}
		return workflow.Step(r, "work", m.work, task{Name: r.ID()}, limited, workflow.MaxAttempts(1))
	}, workflow.Jobs(place.Concurrency(4)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for i := range backlog {
			must(t, flow.Start(ctx, fmt.Sprintf("%02d", i), true))
			c.Pass(50 * time.Millisecond)
		}
		last := flow.Of(fmt.Sprint(backlog - 1))
		must(t, flow.Start(ctx, "other", false), last.Cancel(ctx))
		c.Pass(500 * time.Millisecond)
		for run, want := range map[workflow.Ref]workflow.Status{flow.Of("other"): workflow.Completed, last: workflow.Canceled} {
			if info, err := run.Get(ctx); err != nil || info.Status != want {
				t.Errorf("want %s: %+v, %v", want, info, err)
			}
		}
		c.Pass(backlog / 2 * time.Second)
		m.expect(t, backlog-1, 0)
		m.expectRate(t, 2, time.Second)
		for i, id := range m.order { // the steps of a burst may overtake one that has just left its job
			if rank, _ := strconv.Atoi(id); i > rank+5 {
				t.Fatalf("the steps ran in the order %v", m.order)
			}
		}
		if n := calls.Load(); n > 3*backlog {
			t.Errorf("the function was called %d times for %d runs", n, backlog)
		}
	}, flow)
}

func TestBacklogOfSharedLimitSurvivesItsNode(t *testing.T) {
	const backlog = 30
	for _, how := range []string{"kill", "stop"} {
		t.Run(how, func(t *testing.T) {
			var m meter
			limited := workflow.AsJob(place.Shared("model", place.Rate(2, time.Second)))
			flow := m.oneStep("flow", limited, place.Concurrency(4), place.Grace(time.Hour))
			runCluster(t, 1, func(c *servicetest.Cluster) {
				for i := range backlog {
					must(t, flow.Start(c.On(0), fmt.Sprint(i), 0))
				}
				c.Pass(3*time.Second + 100*time.Millisecond)
				if how == "kill" {
					c.Kill(0)
				} else {
					c.Stop(0)
				}
				must(t, c.Restart(0))
				for i := range backlog {
					expectResult(t, c.On(0), flow, fmt.Sprint(i), true, nil)
				}
				m.expectRate(t, 2, time.Second)
			}, flow)
		})
	}
}

func TestWaitForSharedLimitEnds(t *testing.T) {
	var m meter
	shared := place.Shared("model", place.Limit(1))
	holder := m.oneStep("holder", workflow.AsJob(shared, place.JobTimeout(time.Hour)))
	flow := m.oneStep("flow", workflow.AsJob(shared), place.Grace(time.Hour))
	late := m.oneStep("late", workflow.AsJob(shared, place.Deadline(5*time.Second)), place.Concurrency(2))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx, node := c.On(0), place.At("n0@sim")
		must(t, holder.Start(ctx, "a", 30*time.Second))
		c.Pass(time.Second)
		must(t, flow.Start(ctx, "canceled", 0), flow.Start(ctx, "paused", 0), late.Start(ctx, "inside", 0), late.Start(ctx, "lobby", 0))
		c.Pass(time.Second)
		must(t, flow.Of("canceled").Cancel(ctx))
		expectStatus(t, c, flow.Of("canceled"), workflow.Canceled, "")
		expectStatus(t, c, late.Of("inside"), workflow.Failed, "")
		expectStatus(t, c, late.Of("lobby"), workflow.Failed, "")
		expectResult(t, ctx, late, "lobby", false, context.DeadlineExceeded)

		must(t, node.PauseJobs(ctx, "workflow/flow"))
		c.Pass(40 * time.Second)
		m.expect(t, 1, 0)
		must(t, node.ResumeJobs(ctx, "workflow/flow"))
		expectResult(t, ctx, flow, "paused", true, nil)
		m.expect(t, 2, 0)
	}, holder, flow, late)
}

func TestDrainDoesNotWaitForSharedLimit(t *testing.T) {
	var m meter
	flow := m.oneStep("flow", workflow.AsJob(place.Shared("model", place.Rate(1, time.Hour))), place.Grace(time.Hour))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0), flow.Start(c.On(0), "b", 0))
		c.Pass(2 * time.Second)
		began := time.Now()
		c.Stop(0)
		if d := time.Since(began); d > 5*time.Second {
			t.Errorf("the node took %v of virtual time to stop", d)
		}
		m.expect(t, 1, 0)
	}, flow)
}

func TestBranchesShareALimit(t *testing.T) {
	const branches = 50
	var m meter
	limited := workflow.AsJob(place.Shared("model", place.Limit(5)))
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) {
		return addInParallel(r, branches, func(r *workflow.Run) (int, error) {
			_, err := workflow.Step(r, "work", m.work, task{Takes: time.Second}, limited)
			return 1, err
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass((branches/5 + 2) * time.Second)
		m.expect(t, branches, 0)
		expectResult(t, c.On(0), flow, "a", branches, nil)
		if _, peak, _ := m.read(); peak != 5 {
			t.Errorf("%d attempts at a time, want 5", peak)
		}
	}, flow)
}

// The permit arrives before the step's next poll, or the step does not poll.
func TestStepDoesNotBeginAfterItsRunHasEnded(t *testing.T) {
	var m meter
	limited := workflow.AsJob(place.Shared("model", place.Limit(1)))
	flow := workflow.Define("flow", func(r *workflow.Run, takes time.Duration) (bool, error) {
		if r.ID() == "abandoned" {
			r = r.WithoutCancel()
		}
		return workflow.Step(r, "work", m.work, task{Takes: takes}, limited)
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, flow.Start(ctx, "holder", 5300*time.Millisecond))
		c.Pass(time.Second)
		must(t, flow.Start(ctx, "canceled", 0), flow.Start(ctx, "abandoned", 0))
		c.Pass(4200 * time.Millisecond)
		must(t, flow.Of("canceled").Cancel(ctx), flow.Of("abandoned").Abandon(ctx))
		expectStatus(t, c, flow.Of("canceled"), workflow.Canceled, "")
		m.expect(t, 1, 0)
	}, flow)
}

func TestFailedBranchEndsWaitForSharedLimit(t *testing.T) {
	var m meter
	limited := workflow.AsJob(place.Shared("model", place.Limit(1)))
	holder := m.oneStep("holder", limited)
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		return false, workflow.Parallel(r, func(r *workflow.Run) error {
			_, err := workflow.Step(r, "work", m.work, task{}, limited)
			return err
		}, func(r *workflow.Run) error {
			return cmp.Or(workflow.Sleep(r, "pause", time.Second), errBroke)
		})
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, holder.Start(c.On(0), "a", 30*time.Second))
		c.Pass(time.Second)
		must(t, flow.Start(c.On(0), "a", 0))
		expectStatus(t, c, flow.Of("a"), workflow.Failed, "")
		m.expect(t, 1, 0)
	}, holder, flow)
}

func TestTenantsOfAJobDoNotStarveSteps(t *testing.T) {
	var steps, jobs meter
	shared := place.Shared("model", place.Limit(1))
	flow := steps.oneStep("flow", workflow.AsJob(shared))
	job := place.Jobs("job", func(ctx context.Context, _ string) error {
		_, err := jobs.work(ctx, task{Takes: time.Second})
		return err
	}, shared, place.LimitBy(func(tenant string) string { return tenant }, 0))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for i := range 20 {
			must(t, flow.Start(c.On(0), fmt.Sprint(i), time.Second), job.Enqueue(c.On(0), fmt.Sprint(i)))
		}
		c.Pass(20 * time.Second)
		bySteps, _, _ := steps.read()
		byJobs, _, _ := jobs.read()
		if min(bySteps, byJobs) < 8 {
			t.Errorf("%d steps and %d jobs have begun", bySteps, byJobs)
		}
	}, flow, job)
}

// Two limits are blocked for ten minutes.
func TestBlockedBacklogIsQuietAndLeavesSlots(t *testing.T) {
	const backlog = 40
	for name, option := range map[string]place.JobOption{"Concurrency": place.Concurrency(8), "Limit": place.Limit(8)} {
		t.Run(name, func(t *testing.T) {
			var m meter
			var calls atomic.Int32
			flow := workflow.Define("flow", func(r *workflow.Run, limit string) (bool, error) {
				calls.Add(1)
				if limit == "" {
					return true, nil
				}
				return workflow.Step(r, "work", m.work, task{}, workflow.AsJob(place.Shared(limit, place.Rate(1, time.Hour))))
			}, workflow.Jobs(option))
			runCluster(t, 1, func(c *servicetest.Cluster) {
				for i := range backlog {
					must(t, flow.Start(c.On(0), fmt.Sprint(i), fmt.Sprint("limit", 2*i/backlog)))
				}
				c.Pass(10 * time.Minute)
				must(t, flow.Start(c.On(0), "other", ""))
				expectStatus(t, c, flow.Of("other"), workflow.Completed, "")
				if n := calls.Load(); n > 2*backlog {
					t.Errorf("the function was called %d times for %d runs", n, backlog)
				}
			}, flow)
		})
	}
}

func TestLobbyBacksOff(t *testing.T) {
	const backlog = 20
	var m meter
	var calls atomic.Int32
	limited := workflow.AsJob(place.Shared("model", place.Limit(1)), place.JobTimeout(time.Hour))
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		calls.Add(1)
		return workflow.Step(r, "work", m.work, task{Takes: 30 * time.Minute}, limited)
	}, workflow.Jobs(place.Concurrency(4)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for i := range backlog {
			must(t, flow.Start(c.On(0), fmt.Sprint(i), 0))
		}
		c.Pass(10 * time.Minute)
		if n := calls.Load(); n > 10*backlog { // without backoff, it would be 50 times
			t.Errorf("the function was called %d times for %d runs", n, backlog)
		}
	}, flow)
}

// The job of a run counts the deaths of its node, so a step that was cut off must not end that job to wait.
func TestPoisonBehindABacklogIsParked(t *testing.T) {
	needs.Time(t)
	var m meter
	var poisoned atomic.Int32
	limited := workflow.AsJob(place.Shared("model", place.Limit(1)))
	work := func(ctx context.Context, run string) (bool, error) {
		if run == "poison" {
			poisoned.Add(1)
			return m.work(ctx, task{Takes: time.Minute})
		}
		return m.work(ctx, task{Takes: time.Second})
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		_, err := workflow.Step(r, "work", work, r.ID(), limited)
		return true, cmp.Or(err, workflow.Continue(r, 0))
	}, workflow.Jobs(place.Concurrency(3)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, id := range []string{"poison", "a", "b", "c", "d", "e", "f"} {
			must(t, flow.Start(c.On(0), id, 0))
		}
		var kills int32
		for end := time.Now().Add(time.Hour); kills < 8 && time.Now().Before(end); c.Pass(time.Second) {
			if info, _ := flow.Of("poison").Get(c.On(0)); info.Status == workflow.Parked {
				return
			}
			if poisoned.Load() > kills {
				kills++
				c.Kill(0)
				must(t, c.Restart(0))
			}
		}
		t.Errorf("the run is not parked after %d kills", kills)
	}, flow)
}

func TestNamesOfSharedLimitsAreBounded(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (_ string, err error) {
		for i := 0; err == nil; i++ {
			name := strconv.Itoa(i)
			_, err = workflow.Step(r, name, w.do, "", workflow.AsJob(place.Shared(name, place.Limit(1))))
		}
		return "", err
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(10 * time.Second)
		expectStatus(t, c, flow.Of("a"), workflow.Parked, "the node has 256 shared limits")
	}, flow)
}
