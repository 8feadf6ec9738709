// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestCronThatNoNodeRunsIsAWarning(t *testing.T) {
	declare := func(name string, opts ...place.JobOption) place.Placed {
		return place.Cron(name, "@every 10s", func(context.Context, time.Time) error { return nil }, opts...)
	}
	homeless := declare("homeless", place.Role("absent"))
	log := &logText{}
	withShop(t, 3, func(s *shop) {
		pass(15 * time.Second)
		for _, node := range s.names {
			s.redeclareOn(node, homeless, place.Retire("dropped"))
		}
		pass(15 * time.Second)
		for _, want := range []string{`WARN msg="cron job is waiting: no node has its role or zone"`, "job=homeless"} {
			if log.count(want) == 0 {
				t.Errorf("the log lacks %s:\n%s", want, &log.text)
			}
		}
		if log.count("job=dropped") > 0 {
			t.Errorf("a retired Cron is logged:\n%s", &log.text)
		}
	}, log.option(), homeless, declare("dropped"))
}

// withCronOnWorker starts a node that holds all schedules, because it has the role of the kinds, and a worker. Only the
// worker declares the Cron.
func withCronOnWorker(t *testing.T, cron place.Placed, onHolder []any, f func(c *servicetest.Cluster, worker int)) {
	var ran events
	base := []any{ran.job("other"), place.Entities("funds", zeroState[fund], place.Role("app"), place.Shards(1))}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		must(t, c.UpdateService(c.AddWithRoles("app"), slices.Concat(base, onHolder)...))
		worker := c.AddWithRoles("worker")
		must(t, c.UpdateService(worker, append(base, cron)...))
		f(c, worker)
	}, servicetest.FewShards())
}

func TestCronRunsOnNodeThatDeclaresIt(t *testing.T) {
	for name, onHolder := range map[string][]any{"omitted": nil, "retired": {place.Retire("report")}} {
		t.Run(name, func(t *testing.T) {
			var ran events
			cron := place.Cron("report", "2,3,5 0 * * *", func(ctx context.Context, at time.Time) error {
				ran.add(fmt.Sprint(at.Format("15:04 "), banyan.NodeOf(ctx).Name()))
				return nil
			})
			withCronOnWorker(t, cron, onHolder, func(c *servicetest.Cluster, worker int) {
				passUntilMinute(c, 4)
				ran.expect(t, "00:02 n2@sim", "00:03 n2@sim")
				c.Stop(worker)
				passUntilMinute(c, 6)
				must(t, c.Restart(worker))
				passUntilMinute(c, 8)
				ran.expect(t, "00:02 n2@sim", "00:03 n2@sim", "00:05 n2@sim")
			})
		})
	}
}

func passUntilMinute(c *servicetest.Cluster, minute time.Duration) {
	c.Pass(time.Until(time.Now().Truncate(time.Hour).Add(minute * time.Minute)))
}

func TestCronOfAnotherNodeKeepsItsOptions(t *testing.T) {
	var attempts, running atomic.Int64
	cron := place.Cron("report", "2,3 0 * * *", func(context.Context, time.Time) error {
		attempts.Add(1)
		if running.Add(1) > 1 {
			t.Error("two jobs run at once")
		}
		pass(40 * time.Second)
		running.Add(-1)
		return errDeclined
	}, place.MaxAttempts(2), place.Limit(1))
	withCronOnWorker(t, cron, nil, func(c *servicetest.Cluster, _ int) {
		passUntilMinute(c, 7)
		if got := attempts.Load(); got != 4 {
			t.Errorf("two occurrences have had %d attempts, want 4", got)
		}
	})
}

func TestCronOfAnotherNodeKeepsItsOptionsWithNextHolder(t *testing.T) {
	var attempts, running atomic.Int64
	cron := place.Cron("report", "2,3 0 * * *", func(context.Context, time.Time) error {
		attempts.Add(1)
		if running.Add(1) > 1 {
			t.Error("two jobs run at once")
		}
		pass(90 * time.Second)
		running.Add(-1)
		return errDeclined
	}, place.MaxAttempts(1), place.Limit(1), place.JobTimeout(2*time.Minute))
	withCronOnWorker(t, cron, nil, func(c *servicetest.Cluster, _ int) {
		const holder = 1
		passUntilMinute(c, 2)
		c.Pass(5 * time.Second)
		must(t, c.Restart(holder))
		passUntilMinute(c, 6)
		if got := attempts.Load(); got != 2 {
			t.Errorf("two occurrences have had %d attempts, want 2", got)
		}
	})
}

func TestCronOfAnotherNodeDoesNotWaitForSilentNode(t *testing.T) {
	var ran events
	cron := place.Cron("report", "2 0 * * *", func(context.Context, time.Time) error { ran.add("report"); return nil })
	withCronOnWorker(t, cron, nil, func(c *servicetest.Cluster, _ int) {
		const silent = 0
		server, _ := c.Service(silent).Node.Whereis("banyan_place")
		passUntilMinute(c, 1)
		c.Pass(59 * time.Second)
		must(t, banyan.Suspend(c.On(silent), server))
		c.Pass(3 * time.Second)
		ran.expect(t, "report")
		must(t, banyan.Resume(c.On(silent), server))
	})
}

func TestCronThatAllRolesRetireIsSkipped(t *testing.T) {
	var ran events
	cron := place.Cron("report", "2 0 * * *", func(context.Context, time.Time) error { ran.add("report"); return nil })
	retired := []any{place.Retire("report")}
	withCronOnWorker(t, cron, retired, func(c *servicetest.Cluster, worker int) {
		must(t, c.UpdateService(worker, retired...))
		passUntilMinute(c, 3)
		must(t, c.UpdateService(worker, cron)) // a rollback would run an occurrence that has waited
		passUntilMinute(c, 5)
		ran.expect(t)
	})
}

func TestAttemptedCronOccurrenceIsNotReplaced(t *testing.T) {
	for name, opts := range map[string][]place.JobOption{"default": nil, "interruptible": {place.Interruptible()}} {
		var mu sync.Mutex
		attempted, finished := map[string]bool{}, map[string]bool{}
		failing := true
		cron := place.Cron("report", "@every 10s", func(ctx context.Context, at time.Time) error {
			mu.Lock()
			id, fails := place.JobID(ctx), failing
			attempted[id] = true
			if !fails {
				finished[id] = true
			}
			mu.Unlock()
			if !fails {
				return nil
			}
			pass(time.Duration(at.Second()%20) * 1500 * time.Millisecond) // some are running at the next time
			return place.NotNow(errDeclined, 25*time.Second)
		}, opts...)
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			c.Pass(65 * time.Second)
			mu.Lock()
			failing = false
			mu.Unlock()
			c.Pass(2 * time.Minute)
			mu.Lock()
			defer mu.Unlock()
			if len(attempted) < 17 || len(finished) != len(attempted) {
				t.Errorf("%s: %d of %d attempted occurrences have finished", name, len(finished), len(attempted))
			}
		}, cron)
	}
}

func TestCronOccurrenceSurvivesCrashDuringItsFirstAttempt(t *testing.T) {
	var first atomic.Pointer[string]
	var finished atomic.Bool
	cron := place.Cron("report", "@every 10s", func(ctx context.Context, _ time.Time) error {
		id := place.JobID(ctx)
		if first.CompareAndSwap(nil, &id) {
			<-ctx.Done()
			return ctx.Err()
		}
		if id == *first.Load() {
			finished.Store(true)
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.Pass(25 * time.Second)
		c.Kill(0)
		c.Pass(time.Minute)
		must(t, c.Restart(0))
		c.Pass(time.Minute)
		if !finished.Load() {
			t.Error("the first occurrence has vanished")
		}
	}, cron)
}

func TestPausedCronKeepsOneOccurrence(t *testing.T) {
	var runs atomic.Int64
	cron := place.Cron("report", "* * * * *", func(context.Context, time.Time) error {
		runs.Add(1)
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, nodeOf(c, 0).PauseJobs(c.On(0), "report"))
		c.Pass(5*time.Minute + 10*time.Second)
		must(t, nodeOf(c, 0).ResumeJobs(c.On(0), "report"))
		c.Pass(20 * time.Second)
		if got := runs.Load(); got != 1 {
			t.Errorf("%d jobs ran, want 1", got)
		}
	}, cron)
}

func TestLateCronJobGetsItsScheduledTime(t *testing.T) {
	var ran events
	nightly := place.Cron("nightly", "3 0 * * *", func(_ context.Context, at time.Time) error {
		ran.add(at.Format("15:04:05.000"))
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		c.Stop(0)
		pass(10 * time.Minute)
		must(t, c.Restart(0))
		c.Pass(time.Minute)
		ran.expect(t, "00:03:00.000")
	}, nightly, servicetest.FewShards())
}

func TestCronOccurrenceWaitsForBuildThatDeclaresIt(t *testing.T) {
	var ran events
	run := func(_ context.Context, at time.Time) error { ran.add(at.Format("15:04")); return nil }
	other, added := ran.job("other"), place.Cron("added", "2 0 * * *", run)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		must(t, c.Update(0, other))
		c.Pass(3 * time.Minute)
		ran.expect(t)
		must(t, c.Update(0, other, added))
		c.Pass(time.Minute)
		ran.expect(t, "00:02")
	}, other, added, servicetest.FewShards())
}
