// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

func TestOutboxReadings(t *testing.T) {
	for _, c := range []struct {
		stats ops.OutboxStats
		want  string
	}{
		{ops.OutboxStats{Posts: 500, Jobs: 500, Failures: 9, Oldest: time.Minute, OldestJob: 30 * time.Minute}, ""},
		{ops.OutboxStats{Failing: 1}, "work keeps failing: 1 post, job, reminder or undo has failed eight times or more"},
		{ops.OutboxStats{Failing: 1000}, "work keeps failing: at least 1000 posts, jobs, reminders or undos have failed eight times or more"},
		{ops.OutboxStats{Jobs: 7, OldestJob: 31 * time.Minute}, "job is waiting: a job has been waiting for 31m0s (7 pending on this node)"},
		{ops.OutboxStats{Paused: place.AllWork, Posts: 1, Oldest: time.Hour}, "work is paused: all jobs, posts, reminders and consumers are paused"},
		{ops.OutboxStats{DeadLetters: 1}, "dead letters: the cluster has 1 dead letter"},
		{ops.OutboxStats{DeadLetters: 1000}, "dead letters: the cluster has 1000 dead letters or more"},
		{ops.OutboxStats{DeadLetters: 2, Posts: 3, Oldest: 61 * time.Second},
			"dead letters: the cluster has 2 dead letters; post is waiting: a post has been waiting for 1m1s (3 pending on this node)"},
	} {
		var got []string
		for _, r := range outboxReadings(c.stats) {
			got = append(got, string(r.Kind)+": "+r.Text)
			if !r.Over || r.Advice == "" {
				t.Errorf("%+v sets no alarm, or has no advice", r)
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%+v: got %q, want %q", c.stats, got, c.want)
		}
	}
}
