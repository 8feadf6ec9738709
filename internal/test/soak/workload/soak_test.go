// SPDX-License-Identifier: Apache-2.0

//go:build linux

package workload

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/epmd"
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

func TestAuditWaitsForRegistration(t *testing.T) {
	needs.Nightly(t)
	run(t, new(lateRegistration), "drain")
}

// lateRegistration ends its audit while the port mapper does not know the first node, as after a long partition.
type lateRegistration struct {
	Counters
	first  *harness.Node
	mapper *epmd.Server
}

func (w *lateRegistration) Setup(ctx context.Context, c *harness.Cluster) (soak.Setup, error) {
	setup, err := w.Counters.Setup(ctx, c)
	if err != nil {
		return soak.Setup{}, err
	}
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", c.EPMDPort))
	if err != nil {
		return soak.Setup{}, err
	}
	w.first = c.Nodes[0]
	w.mapper = epmd.NewServer()
	go w.mapper.Serve(listener)
	setup.Close = w.mapper.Close
	return setup, nil
}

func (w *lateRegistration) Audit(ctx context.Context, c *soak.Client) error {
	err := w.Counters.Audit(ctx, c)
	w.first.Signal(syscall.SIGSTOP)
	w.mapper.Close() // another node takes over
	time.AfterFunc(300*time.Millisecond, func() { w.first.Signal(syscall.SIGCONT) })
	return err
}

// TestLoadReportsFailures guards every run: a load that dropped errors would make all of them pass.
func TestLoadReportsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := soak.Start(t.Context(), soak.Pace{Clients: 2, Rate: 10}, func(int) error { return soak.Response{Status: 500} })
		soak.Sleep(t.Context(), 3050*time.Millisecond)
		l.Stop()
		wantError(t, l.Since(0).Err, "30 errors")
	})
}
