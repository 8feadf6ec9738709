// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// meter observes steps that take some virtual time.
type meter struct {
	mu            sync.Mutex
	running, peak int
	cut           int
	starts        []time.Time
	order         []string
}

type task struct {
	Name  string
	Takes time.Duration
}

func (m *meter) work(ctx context.Context, t task) (bool, error) {
	m.mu.Lock()
	m.running++
	m.peak = max(m.peak, m.running)
	m.starts = append(m.starts, time.Now())
	m.order = append(m.order, t.Name)
	m.mu.Unlock()
	select {
	case <-time.After(t.Takes):
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running--
	if ctx.Err() != nil {
		m.cut++
	}
	return true, ctx.Err()
}

func (m *meter) read() (begun, peak, cut int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.starts), m.peak, m.cut
}

func (m *meter) active() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running
}

// sequence runs n steps one after the other.
func (m *meter) sequence(r *workflow.Run, n int, takes time.Duration) error {
	for i := range n {
		if _, err := workflow.Step(r, fmt.Sprint(i), m.work, task{r.ID(), takes}); err != nil {
			return err
		}
	}
	return nil
}

// fanOut has 4 branches of 3 steps.
func (m *meter) fanOut(opts ...place.JobOption) *workflow.Workflow[string, int] {
	return workflow.Define("fan", func(r *workflow.Run, _ string) (int, error) {
		return addInParallel(r, 4, func(r *workflow.Run) (int, error) { return 1, m.sequence(r, 3, 700*time.Millisecond) })
	}, workflow.Jobs(opts...))
}

func TestLimitsApplyToEachStep(t *testing.T) {
	byTenant := place.LimitBy(func(tenant string) string { return tenant }, 3)
	for name, test := range map[string]struct {
		nodes, peak int
		opts        []place.JobOption
	}{
		"none":        {1, 12, nil},
		"Concurrency": {1, 2, []place.JobOption{place.Concurrency(2)}},
		"Limit":       {3, 1, []place.JobOption{place.Limit(1)}},
		"LimitBy":     {3, 3, []place.JobOption{byTenant}},
		"on workers":  {1, 5, []place.JobOption{place.Limit(5), place.Role("worker")}},
	} {
		t.Run(name, func(t *testing.T) {
			var m meter
			flow := m.fanOut(test.opts...)
			runCluster(t, test.nodes, func(c *servicetest.Cluster) {
				if name == "on workers" {
					c.AddWithRoles("worker")
					c.AddWithRoles("worker")
				}
				for i := range 3 {
					must(t, flow.Start(c.On(0), fmt.Sprint(i), "acme"))
				}
				for i := range 3 {
					expectResult(t, c.On(0), flow, fmt.Sprint(i), 4, nil)
				}
				if begun, peak, _ := m.read(); begun != 36 || peak != test.peak {
					t.Errorf("%d attempts, and %d at a time; want 36 and %d", begun, peak, test.peak)
				}
			}, flow)
		})
	}
}

func TestRateAppliesToEachStep(t *testing.T) {
	const perPeriod, period = 5, 4 * time.Second
	var m meter
	flow := m.fanOut(place.Rate(perPeriod, period))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", ""))
		expectResult(t, c.On(0), flow, "a", 4, nil)
		for i := perPeriod; i < len(m.starts); i++ {
			if d := m.starts[i].Sub(m.starts[i-perPeriod]); d < period-100*time.Millisecond {
				t.Errorf("%d steps began within %v of virtual time", perPeriod+1, d)
			}
		}
	}, flow)
}

// Runs are held up between their permits and their steps, as while their shard moves.
func TestRateHoldsAfterRunsWereHeldUp(t *testing.T) {
	const perPeriod, runs = 3, 8
	for _, roles := range [][]place.JobOption{nil, {place.Role("worker")}} {
		var m meter
		var release time.Time
		flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
			<-time.After(time.Until(release))
			return true, m.sequence(r, 1, 0)
		}, workflow.Jobs(append(roles, place.Rate(perPeriod, time.Second))...))
		runCluster(t, 1, func(c *servicetest.Cluster) {
			if roles != nil {
				c.AddWithRoles("worker")
			}
			release = time.Now().Add(3 * time.Second)
			for i := range runs {
				must(t, flow.Start(c.On(0), fmt.Sprint(i), 0))
			}
			for i := range runs {
				expectResult(t, c.On(0), flow, fmt.Sprint(i), true, nil)
			}
			for i := perPeriod; i < runs; i++ {
				if d := m.starts[i].Sub(m.starts[i-perPeriod]); d < time.Second {
					t.Errorf("%d steps began within %v of virtual time", perPeriod+1, d)
				}
			}
		}, flow)
	}
}

func TestRunsTakeTurnsUnderLimit(t *testing.T) {
	var m meter
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		return true, m.sequence(r, 3, 2*time.Second)
	}, workflow.Jobs(place.Limit(1)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(time.Second)
		must(t, flow.Start(c.On(0), "b", 0))
		expectResult(t, c.On(0), flow, "b", true, nil)
		if got := strings.Join(m.order, ""); got != "ababab" {
			t.Errorf("the steps ran in the order %s", got)
		}
	}, flow)
}

func TestNoStepBeginsInDrainOrPause(t *testing.T) {
	var m meter
	flow := m.fanOut()
	runCluster(t, 1, func(c *servicetest.Cluster) {
		expect := func(when string, want int) {
			t.Helper()
			if begun, _, cut := m.read(); begun != want || cut > 0 {
				t.Fatalf("%s: %d steps have begun, and %d were cut short; want %d and none", when, begun, cut, want)
			}
		}
		node := place.At("n0@sim")
		must(t, flow.Start(c.On(0), "a", ""))
		c.Pass(300 * time.Millisecond)
		must(t, node.PauseJobs(c.On(0), "workflow/fan"))
		c.Pass(10 * time.Second)
		expect("paused", 4)
		must(t, node.ResumeJobs(c.On(0), "workflow/fan"))
		c.Pass(300 * time.Millisecond)
		c.Stop(0)
		expect("stopped", 8)
		must(t, c.Restart(0))
		expectResult(t, c.On(0), flow, "a", 4, nil)
		expect("finished", 12)
	}, flow)
}

// A job is given up after four deaths in a row. Steps that finish in between must start the count again.
func TestFinishedStepClearsDeaths(t *testing.T) {
	needs.Time(t)
	for _, worker := range []bool{false, true} {
		t.Run(fmt.Sprint("worker ", worker), func(t *testing.T) {
			var m meter
			var opts []place.JobOption
			if worker {
				opts = append(opts, place.Role("worker"))
			}
			flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
				return true, m.sequence(r, 100, 4*time.Second)
			}, workflow.Jobs(opts...))
			runCluster(t, 3, func(c *servicetest.Cluster) {
				victims := []int{0, 1, 2}
				if worker {
					victims = []int{c.AddWithRoles("worker")}
				}
				for i := range 3 {
					must(t, flow.Start(c.On(0), fmt.Sprint(i), 0))
				}
				for range 6 {
					c.Pass(50 * time.Second) // it includes the pause after a second crash
					n := m.active()
					if n < 3 { // that pause is random, so a run may be between two steps
						c.Pass(100 * time.Millisecond)
						n = m.active()
					}
					if n != 3 {
						t.Errorf("%d steps are running, want one of each run", n)
					}
					killAndRestart(t, c, victims)
				}
			}, flow)
		})
	}
}

func killAndRestart(t *testing.T, c *servicetest.Cluster, nodes []int) {
	for _, i := range nodes {
		c.Kill(i)
	}
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for n, i := range nodes {
		all.Go(func() { errs[n] = c.Restart(i) })
	}
	all.Wait()
	must(t, errs...)
}

func TestStepThatIgnoresItsTimeout(t *testing.T) {
	var attempts atomic.Int32
	var answer chan struct{}
	hang := func(context.Context, int) (bool, error) {
		attempts.Add(1)
		<-answer
		return true, nil
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		return workflow.Step(r, "mail", hang, 0)
	}, workflow.Jobs(place.JobTimeout(5*time.Second), place.MaxAttempts(3), place.Concurrency(2)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		answer = make(chan struct{})
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(30 * time.Second)
		info, err := flow.Of("a").Get(c.On(0))
		must(t, err)
		// Both attempts still count toward the Concurrency.
		if step := info.Steps[0]; attempts.Load() != 2 || !step.InDoubt || !strings.Contains(step.Error, "did not return") {
			t.Errorf("%d attempts: %+v", attempts.Load(), step)
		}
		close(answer)
		expectResult(t, c.On(0), flow, "a", true, nil)
	}, flow)
}

func TestFunctionThatHangsIsParked(t *testing.T) {
	var w world
	var never chan struct{}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (bool, error) {
		err := w.steps(r, "a")
		<-never
		return true, err
	})
	runCluster(t, 1, func(c *servicetest.Cluster) {
		never = make(chan struct{})
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(11 * time.Minute)
		expectStatus(t, c, flow.Of("a"), workflow.Parked, "has not reached a step")
		close(never)
		expectResult(t, c.On(0), flow, "a", true, nil)
	}, flow)
}

func TestJobOptionsThatDoNotApplyAreRefused(t *testing.T) {
	for advice, option := range map[string]place.JobOption{
		"handle the error":     place.OnFailure(func(int, error) refill { return refill{} }),
		"use the input, a int": place.LimitBy(func(s string) string { return s }, 1),
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, advice) {
					t.Errorf("got %q, want a panic with %q", got, advice)
				}
			}()
			workflow.Define("refused", func(*workflow.Run, int) (int, error) { return 0, nil }, workflow.Jobs(option))
		}()
	}
}

func TestRunWithoutKeyForLimitByParks(t *testing.T) {
	var w world
	var fixed atomic.Bool
	tenant := func(int) string {
		if !fixed.Load() {
			panic("no tenant")
		}
		return "ann"
	}
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (int, error) { return 0, w.steps(r, "a") },
		workflow.Jobs(place.LimitBy(tenant, 1)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		for _, id := range []string{"canceled", "retried"} {
			must(t, flow.Start(c.On(0), id, 0))
			expectStatus(t, c, flow.Of(id), workflow.Parked, "no tenant")
		}
		must(t, flow.Of("canceled").Cancel(c.On(0)))
		expectResult(t, c.On(0), flow, "canceled", 0, workflow.ErrCanceled)
		fixed.Store(true)
		must(t, flow.Of("retried").Retry(c.On(0)))
		expectResult(t, c.On(0), flow, "retried", 0, nil)
		w.expect(t, "a")
	}, flow)
}

// The build that lacks the workflow gives its job up before the run has noticed.
func TestRunReplacesLostJob(t *testing.T) {
	var m meter
	var takes atomic.Int64
	define := func() *workflow.Workflow[int, bool] {
		return workflow.Define("lost", func(r *workflow.Run, _ int) (bool, error) {
			return workflow.Step(r, "copy", m.work, task{Takes: time.Duration(takes.Load())}, workflow.Timeout(time.Hour))
		})
	}
	flow := define()
	runCluster(t, 1, func(c *servicetest.Cluster) {
		takes.Store(int64(time.Hour))
		must(t, flow.Start(c.On(0), "a", 0))
		c.Pass(4 * time.Minute)
		if begun, _, _ := m.read(); begun != 1 {
			t.Fatalf("%d attempts: a check has replaced a job that was running", begun)
		}
		broken := place.Jobs("workflow/lost", func(context.Context, struct{}) error { return place.Permanent(errors.New("no")) }, place.MaxAttempts(1))
		must(t, c.Update(0, sum, broken))
		c.Pass(10 * time.Second)
		takes.Store(0)
		must(t, c.Update(0, define()))
		discardAll(t, c, 1)
		c.Pass(4 * time.Minute)
		expectResult(t, c.On(0), flow, "a", true, nil)
	}, flow)
}

func discardAll(t *testing.T, c *servicetest.Cluster, want int) {
	t.Helper()
	node, got := place.At("n0@sim"), 0
	for letter, err := range node.DeadLetters(c.On(0)) {
		must(t, err, node.DiscardDeadLetter(c.On(0), letter.ID))
		got++
	}
	if got != want {
		t.Fatalf("%d dead letters, want %d", got, want)
	}
}

func TestStepWithinStepSharesItsSlot(t *testing.T) {
	var w world
	flow := workflow.Define("flow", func(r *workflow.Run, _ int) (string, error) {
		outer := func(context.Context, int) (string, error) { return workflow.Step(r, "inner", w.do, "inner") }
		return workflow.Step(r, "outer", outer, 0)
	}, workflow.Jobs(place.Concurrency(1)))
	runCluster(t, 1, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 0))
		expectResult(t, c.On(0), flow, "a", "INNER", nil)
	}, flow)
}
