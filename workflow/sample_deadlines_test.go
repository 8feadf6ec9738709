// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"flag"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const deadlinesDir = "testdata/deadlines"

var writeDeadlines = flag.String("write-deadlines", "", "write a backup like "+deadlinesDir+" to this directory")

// expiry says which errors the failure of a step matches.
type expiry struct{ Expired, Jammed bool }

func expiryOf(err error) expiry {
	return expiry{Expired: errors.Is(err, context.DeadlineExceeded), Jammed: errors.Is(err, errJammed)}
}

// TestStoredDeadlinesExpire restores a step that has expired, and one that waits for its deadline. The last error of
// each is a declared one.
func TestStoredDeadlinesExpire(t *testing.T) {
	needs.Time(t)
	deadlines := map[string]time.Duration{"expired": 10 * time.Second, "waiting": 2 * time.Minute}
	// No attempt follows the restore, so the error can come only from the sample.
	open := func(context.Context, int) (bool, error) { return false, place.NotNow(errJammed, 24*time.Hour) }
	flow := workflow.Define("deadlines", func(r *workflow.Run, id string) (expiry, error) {
		_, failure := workflow.Step(r, "open", open, 0, workflow.Deadline(deadlines[id]))
		// The backup comes before the end of the run, so the step's error is read again.
		if err := workflow.Sleep(r, "rest", time.Minute); err != nil {
			return expiry{}, err
		}
		return expiryOf(failure), nil
	})
	if *writeDeadlines != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			for id := range deadlines {
				must(t, flow.Start(c.On(0), id, id))
			}
			c.Pass(30 * time.Second)
			backUpTo(t, c, *writeDeadlines)
		}, flow)
	}
	deadlines["waiting"] = 12 * time.Hour // the stored deadline counts
	want := expiry{Expired: true, Jammed: true}
	servicetest.Rehearse(t, deadlinesDir, 5*time.Minute, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for id := range deadlines {
			infoWithStatus(t, c, flow.Of(id), workflow.Completed)
			expectResult(t, ctx, flow, id, want, nil)
		}
	}, []any{flow})
}
