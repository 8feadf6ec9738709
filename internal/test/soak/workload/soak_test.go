// SPDX-License-Identifier: Apache-2.0

//go:build linux

package workload

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/soak"
)

func run(t *testing.T, w soak.Workload, faults ...string) {
	needs.Time(t)
	config := soak.Config{Store: "embedded", Faults: faults, Seed: 1, Nodes: 3, Failovers: 1, Rate: 300}
	harness.Check(t, soak.Run(t.Context(), w, config))
}

func TestSmoke(t *testing.T)          { run(t, new(Tickets), "kill", "pause", "drain") }
func TestRollingRestart(t *testing.T) { run(t, new(Calls), "rolling") }
func TestRollingUpgrade(t *testing.T) { run(t, new(Calls), "upgrade") }

// TestLoadReportsFailures guards every run: a load that dropped errors would make all of them pass.
func TestLoadReportsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := soak.Start(t.Context(), soak.Pace{Clients: 2, Rate: 10}, func(int) error { return soak.Response{Status: 500} })
		soak.Sleep(t.Context(), 3050*time.Millisecond)
		l.Stop()
		wantError(t, l.Since(0).Err, "30 errors")
	})
}
