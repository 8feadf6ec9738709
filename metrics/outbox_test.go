// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/metrics"
)

func TestDeadLettersAreAbsentUntilTheyAreCounted(t *testing.T) {
	n := banyantest.Node(t)
	opsfake.Serve(t, n, ops.PlaceFeature, &opsfake.Place{Stats: ops.OutboxStats{Uncounted: true}})
	text := expectLines(t, metrics.Handler(n, metrics.Options{}), "banyan_outbox_failing 0")
	if strings.Contains(text, "banyan_dead_letters") {
		t.Error("a node that has just started exports a count")
	}
}

func TestOutbox(t *testing.T) {
	n := banyantest.Node(t)
	opsfake.Serve(t, n, ops.PlaceFeature, &opsfake.Place{Stats: ops.OutboxStats{
		Posts: 1, Jobs: 2, Oldest: 1500 * time.Millisecond, Delivered: 3, Ran: 4, Failures: 5, DeadLetters: 6,
		Failing: 7, OldestJob: time.Minute,
	}})
	expectLines(t, metrics.Handler(n, metrics.Options{}),
		`banyan_outbox_pending{type="post"} 1`, `banyan_outbox_pending{type="job"} 2`, "banyan_outbox_oldest_post_seconds 1.5",
		`banyan_outbox_completed_total{type="post"} 3`, `banyan_outbox_completed_total{type="job"} 4`,
		"banyan_outbox_failures_total 5", "banyan_dead_letters 6", "banyan_outbox_failing 7", "banyan_outbox_oldest_job_seconds 60")
}
