// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestCancellationInterruptsJob(t *testing.T) {
	for name, options := range map[string][]place.JobOption{
		"local":   nil,
		"worker":  {place.Role("worker")},
		"limited": {place.Limit(1)},
	} {
		t.Run(name, func(t *testing.T) {
			var ran events
			job := place.Jobs("stream", func(ctx context.Context, arg string) error {
				ran.add("start " + arg)
				<-ctx.Done()
				ran.add("stop " + arg)
				return ctx.Err()
			}, append(options, place.Interruptible(), place.JobTimeout(time.Hour), place.MaxAttempts(1))...)
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				c.AddWithRoles("worker")
				c.Move(funds, "a", 1)
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return job.Add(self, "a", place.Named("n")) })
				c.Pass(5 * time.Second)
				c.Move(funds, "a", 2) // the job stays where it is
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Cancel(self, "n") })
				c.Pass(2 * time.Second)
				ran.expect(t, "start a", "stop a")

				must(t, job.Enqueue(c.On(0), "b", place.Named("n")))
				c.Pass(5 * time.Second)
				must(t, job.Enqueue(c.On(0), "c", place.Named("n"), place.After(time.Second)))
				c.Pass(5 * time.Second)
				must(t, job.Cancel(c.On(0), "n"))
				c.Pass(time.Minute)
				ran.expect(t, "start a", "stop a", "start b", "stop b", "start c", "stop c")
				if letters := lettersBySender(t, c.On(0)); len(letters) > 0 {
					t.Errorf("an interruption counted as a failure: %+v", letters)
				}
			}, funds, job)
		})
	}
}

func TestJobIsInterruptedOnWorkerThatWasCutOff(t *testing.T) {
	var running atomic.Int32
	job := place.Jobs("stream", func(ctx context.Context, _ string) error {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return ctx.Err()
	}, place.Role("worker"), place.Interruptible(), place.JobTimeout(time.Hour))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.AddWithRoles("worker")
		c.Move(funds, "a", 1)
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return job.Add(self, "", place.Named("n")) })
		c.Pass(2 * time.Second)
		if running.Load() != 1 {
			t.Error("the job has not started")
		}
		for _, node := range []string{"n0@sim", "n1@sim", "n2@sim"} {
			c.Sim.Partition(node, "n3@sim")
		}
		c.Pass(10 * time.Second)
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Cancel(self, "n") })
		c.Sim.HealAll()
		c.Pass(time.Minute)
		if running.Load() != 0 {
			t.Error("the job still runs")
		}
	}, funds, job)
}
