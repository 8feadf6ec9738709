// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
)

// It is not parallel, because any node of the process may report the Cron that is omitted.
func TestCronThatNoNodeRunsIsAWarning(t *testing.T) {
	declare := func(name string, opts ...place.JobOption) place.Placed {
		return place.Cron(name, "@every 10s", func(context.Context, time.Time) error { return nil }, opts...)
	}
	declare("omitted")
	homeless := declare("homeless", place.Role("absent"))
	log := &logText{}
	withShop(t, 3, func(s *shop) {
		pass(15 * time.Second)
		for _, node := range s.names {
			s.redeclareOn(node, homeless)
		}
		pass(15 * time.Second)
		for _, want := range []string{
			`WARN msg="cron job is not scheduled: the node was started without it"`, "job=omitted",
			`WARN msg="cron job is waiting: no node has its role or zone"`, "job=homeless",
			`WARN msg="cron job skipped: this build does not declare it"`, "banyan_jobs/cron/dropped",
		} {
			if log.count(want) == 0 {
				t.Errorf("the log lacks %s:\n%s", want, &log.text)
			}
		}
		if n := log.count("job=omitted"); n != 1 {
			t.Errorf("%d warnings of the omitted job, want 1", n)
		}
	}, log.option(), homeless, declare("dropped"))
}
