// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"

	"github.com/banyan-go/banyan/internal/ops"
)

var (
	outboxFailing = desc("outbox_failing", "Posts, jobs and reminders that have failed at least eight times and are still retried, up to 1,000.")
	oldestJob     = desc("outbox_oldest_job_seconds", "The longest wait of a job on this node, of the types that are not paused.")

	// The label is not "job", which Prometheus uses for the target.
	jobsWaiting = desc("jobs_waiting", "Jobs in this node's shards that are due and not running, or wait without having failed, by job type.", "name")
	jobsRunning = desc("jobs_running", "Running jobs of this node's shards, by job type.", "name")
	jobsOldest  = desc("jobs_oldest_seconds", "The longest wait of a job on this node, by job type.", "name")
	jobsPaused  = desc("jobs_paused", "1 if the job type is paused. Aggregate with max, not sum.", "name")
)

const maxJobTypes = 100

// outbox collects the statistics of posts and jobs.
func (c *collector) outbox(ctx context.Context, out sink) {
	o, err := ops.PlaceAt("").Outbox(ctx)
	if err != nil {
		return // the node has no placer, or is stopping
	}
	out.gauge(outboxPending, float64(o.Posts), "post")
	out.gauge(outboxPending, float64(o.Jobs), "job")
	out.gauge(outboxOldest, o.Oldest.Seconds())
	out.count(outboxCompleted, o.Delivered, "post")
	out.count(outboxCompleted, o.Ran, "job")
	out.count(outboxFailures, o.Failures)
	if !o.Uncounted {
		out.gauge(deadLetters, float64(o.DeadLetters))
	}
	out.gauge(outboxFailing, float64(o.Failing))
	out.gauge(oldestJob, o.OldestJob.Seconds())
}

// jobs collects the statistics of each job type.
func (c *collector) jobs(ctx context.Context, out sink) {
	types, _ := ops.PlaceAt("").Jobs(ctx) // none if the node has no placer, or is stopping
	for _, j := range types[:min(len(types), maxJobTypes)] {
		if label(j.Name) != j.Name {
			continue // two invalid names could get the same label, which fails the scrape
		}
		paused := 0.0
		if j.Paused {
			paused = 1
		}
		out.gauge(jobsWaiting, float64(j.Waiting), j.Name)
		out.gauge(jobsRunning, float64(j.Running), j.Name)
		out.gauge(jobsOldest, j.Oldest.Seconds(), j.Name)
		out.gauge(jobsPaused, paused, j.Name)
	}
}
