// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

const runPollInterval = 50 * time.Millisecond

type sleeper = *workflow.Workflow[time.Duration, bool]

func defineSleeper() sleeper {
	return workflow.Define("sleeper", func(r *workflow.Run, d time.Duration) (bool, error) {
		return true, workflow.Sleep(r, "sleep", d)
	})
}

// measureRuns starts runs that sleep for one to two days. It measures without a restart, so that the report includes
// any memory that they leave behind.
func (t task) measureRuns(ctx context.Context, placer *place.Placer, w sleeper) (report, error) {
	err := createAll(ctx, "run", t.Runs, t.Callers, func(ctx context.Context, i int) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		id := strconv.Itoa(i)
		if err := w.Start(ctx, id, randomDelay()); err != nil {
			return err
		}
		for ctx.Err() == nil {
			time.Sleep(runPollInterval)
			if info, err := w.Of(id).Get(ctx); err != nil || info.Status == workflow.Waiting {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return report{}, err
	}
	r, err := measure(ctx, placer, t.Settle, t.Window)
	if err != nil {
		return r, err
	}
	for i := 0; i < t.Runs; i += max(t.Runs/sampleSize, 1) {
		info, err := w.Of(strconv.Itoa(i)).Get(ctx)
		if err != nil {
			return r, err
		}
		if info.Status != workflow.Waiting {
			return r, fmt.Errorf("run %d is %s after the measurement, want waiting", i, info.Status)
		}
	}
	return r, nil
}
