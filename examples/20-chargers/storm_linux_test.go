// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestStorm connects all devices at once to nodes that need much longer than a call's timeout for them.
func TestStorm(t *testing.T) {
	f := startSlowFleet(t, 0.15)
	f.connectAll(t.Context())
	for _, n := range f.cluster.Nodes {
		if strings.Contains(n.Log(), "lease expired") {
			t.Errorf("%s has lost its lease", n.Name)
		}
	}
}

// TestStormDuringOutage checks that connections which pile up without a quorum do not prevent the recovery.
func TestStormDuringOutage(t *testing.T) {
	f := startSlowFleet(t, 0.25)
	f.cluster.Nodes[2].Kill()
	pause(t.Context(), 5*time.Second)
	paused := f.cluster.Nodes[1]
	paused.Signal(syscall.SIGSTOP)
	time.AfterFunc(10*time.Second, func() { paused.Signal(syscall.SIGCONT) })
	f.connectAll(t.Context()) // fails the test unless all get their keys
}

// startSlowFleet limits the CPU of each node.
func startSlowFleet(t *testing.T, cores float64) *fleet {
	needs.Nightly(t)
	needs.Root(t)
	f := startFleet(t)
	for _, n := range f.cluster.Nodes {
		quota, err := f.cluster.NewQuota(n.Process)
		harness.Check(t, err)
		harness.Check(t, quota.Limit(cores))
	}
	t.Cleanup(f.work.Wait)
	return f
}
