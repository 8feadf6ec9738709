// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/workflowops"
	"github.com/banyan-go/banyan/internal/workflowops/backend"
	"github.com/banyan-go/banyan/sysmon"
)

const runsParked sysmon.Kind = "workflow runs are parked"

const parkedPollInterval = 30 * time.Second

// WatchParkedRuns keeps one alarm set while any run is parked, until ctx is done. Each poll reads at most one run.
func WatchParkedRuns(ctx context.Context, m *sysmon.Monitor, interval time.Duration) {
	if !backend.Declared(ctx) {
		return
	}
	var last atomic.Pointer[workflowops.Page] // a failed poll does not clear the alarm
	m.AddSource(func(time.Time) []sysmon.Reading { return parkedReadings(last.Load()) })
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, parkedPollInterval)
		if page, err := (backend.Runs{}).List(poll, "parked", "", 1); err == nil {
			last.Store(&page)
		}
		cancel()
		select {
		case <-ctx.Done():
		case <-time.After(interval):
		}
	}
}

// parkedReadings omits the run's id and problem, because viewers can read alarms.
func parkedReadings(page *workflowops.Page) []sysmon.Reading {
	if page == nil || len(page.Runs) == 0 {
		return nil
	}
	name, _, _ := strings.Cut(page.Runs[0].Name, "/")
	return []sysmon.Reading{{Kind: runsParked, On: "workflows", Over: true,
		Text: fmt.Sprintf("at least one run is parked; the newest is of the workflow %q", name),
		Advice: `"banyan workflow ls --status parked" shows the causes. ` +
			`Fix them or roll back the deploy, then run "banyan workflow retry". "cancel" compensates, and "settle" decides a step in doubt. ` +
			`After a restore, send the lost signals again, then run "banyan workflow accept-timeouts".`}}
}
