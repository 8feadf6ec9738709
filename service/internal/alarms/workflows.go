// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
	"github.com/banyan-go/banyan/workflow"
)

const runsParked sysmon.Kind = "workflow runs are parked"

const parkedPollInterval = 30 * time.Second

// WatchParkedRuns keeps one alarm set while any run is parked, until ctx is done. Each poll reads at most one run.
func WatchParkedRuns(ctx context.Context, m *sysmon.Monitor, interval time.Duration) {
	if _, hasWorkflows := banyan.NodeOf(ctx).Whereis(ops.WorkflowFeature); !hasWorkflows {
		return
	}
	var last atomic.Pointer[[]workflow.Info] // a failed poll does not clear the alarm
	m.AddSource(func(time.Time) []sysmon.Reading { return parkedReadings(last.Load()) })
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, parkedPollInterval)
		if parked, _, err := workflow.List(poll, workflow.Parked, "", 1); err == nil {
			last.Store(&parked)
		}
		cancel()
		backoff.Sleep(ctx, interval)
	}
}

// parkedReadings omits the run's id and problem, because viewers can read alarms.
func parkedReadings(parked *[]workflow.Info) []sysmon.Reading {
	if parked == nil || len(*parked) == 0 {
		return nil
	}
	name := (*parked)[0].Ref().Workflow
	return []sysmon.Reading{{Kind: runsParked, On: "workflows", Over: true,
		Text: fmt.Sprintf("at least one run is parked; the newest is of the workflow %q", name),
		Advice: `"banyan workflow ls --status parked" shows the causes. ` +
			`Fix them or roll back the deploy, then run "banyan workflow retry". "cancel" compensates, and "settle" decides a step in doubt. ` +
			`After a restore, send the lost signals again, then run "banyan workflow accept-timeouts".`}}
}
