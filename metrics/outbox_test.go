// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/metrics"
)

type outboxStore struct{ store }

func (outboxStore) Outbox(context.Context, banyan.Atom) (introspect.Outbox, error) {
	return introspect.Outbox{Posts: 1, Jobs: 2, Oldest: 1500 * time.Millisecond, Delivered: 3, Ran: 4, Failures: 5, DeadLetters: 6,
		Failing: 7, OldestJob: time.Minute}, nil
}

func TestOutbox(t *testing.T) {
	expectLines(t, metrics.Handler(banyantest.Node(t), metrics.Options{Storage: outboxStore{}}),
		`banyan_outbox_pending{type="post"} 1`, `banyan_outbox_pending{type="job"} 2`, "banyan_outbox_oldest_post_seconds 1.5",
		`banyan_outbox_completed_total{type="post"} 3`, `banyan_outbox_completed_total{type="job"} 4`,
		"banyan_outbox_failures_total 5", "banyan_dead_letters 6", "banyan_outbox_failing 7", "banyan_outbox_oldest_job_seconds 60")
}
