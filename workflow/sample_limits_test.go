// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"flag"
	"strconv"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const limitsDir = "testdata/limits"

var writeLimits = flag.String("write-limits", "", "write a backup like "+limitsDir+" to this directory")

type diary struct{ First, Second string }

// writeDiary appends two entries, and keeps their cursors.
type writeDiary struct{}

var diaryLog = place.Log[int]("days", place.Keep(10*time.Second))

func (writeDiary) Call(d *diary, self *banyan.Self) (_ bool, err error) {
	d.First, err = diaryLog.Add(self, 1)
	if err != nil {
		return false, err
	}
	d.Second, err = diaryLog.Add(self, 2)
	return true, err
}

func init() { banyan.RegisterCall[writeDiary]("%write_diary") }

// TestStoredLimitsContinue restores steps that hold a shared limit, wait for it in their job and wait in the lobby,
// with the history of their attempts. It also restores the mark of a log whose entries have expired.
func TestStoredLimitsContinue(t *testing.T) {
	needs.Time(t)
	const runs = 4
	var m meter
	takes := time.Hour
	work := func(ctx context.Context, _ int) (bool, error) {
		if workflow.Attempt(ctx) == 1 {
			return false, errBroke
		}
		return m.work(ctx, task{Takes: takes})
	}
	option := workflow.AsJob(place.Shared("sample", place.Limit(1)), place.Interruptible(), place.JobTimeout(2*time.Hour))
	flow := workflow.Define("limits", func(r *workflow.Run, _ int) (bool, error) {
		return workflow.Step(r, "work", work, 0, option)
	}, workflow.Jobs(place.Concurrency(3)))
	diaries := place.Entities("diary", func(context.Context, *banyan.Self) (*diary, error) { return &diary{}, nil },
		place.Transactional(), place.Shards(1), diaryLog)
	if *writeLimits != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			_, err := banyan.Call(c.On(0), diaries.Of("a"), writeDiary{})
			must(t, err)
			for i := range runs {
				must(t, flow.Start(c.On(0), strconv.Itoa(i), 0))
			}
			c.Pass(30 * time.Second)
			backUpTo(t, c, *writeLimits)
		}, flow, diaries)
	}
	takes = time.Second
	servicetest.Rehearse(t, limitsDir, 2*time.Minute, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for i := range runs {
			expectResult(t, ctx, flow, strconv.Itoa(i), true, nil)
			d, err := ops.Workflows{Nodes: []banyan.Atom{""}}.Get(ctx, flow.Of(strconv.Itoa(i)).String())
			must(t, err)
			if first := d.Steps[0].Attempts[0]; first.Error != errBroke.Error() {
				t.Errorf("the first attempt of run %d is %+v", i, first)
			}
		}
		if list, _, err := workflow.Find(ctx, workflow.Filter{Workflow: "limits"}, "", 10); err != nil || len(list) != runs {
			t.Errorf("found %d runs, %v", len(list), err)
		}
		d, _, err := diaries.Peek(ctx, "a")
		must(t, err)
		for cursor, want := range map[string]error{d.First: place.ErrGap, d.Second: context.DeadlineExceeded} {
			bounded, cancel := context.WithTimeout(ctx, time.Second)
			for _, err := range diaryLog.Follow(bounded, "a", cursor) {
				is(t, err, want)
			}
			cancel()
		}
	}, []any{flow, diaries})
}
