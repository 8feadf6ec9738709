// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

// A link that comes back at once leaves the node ready. A leader that stays away does not.
func TestReadyWaitsForLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		for away, want := range map[time.Duration]int{350 * time.Millisecond: 0, time.Second: 1} {
			stop := opsfake.Serve(t, n, ops.DatabaseFeature, opsfake.Leaderless(away))
			if got := health.Ready(n.Context(t.Context()), n, health.Options{}); len(got) != want {
				t.Errorf("without a leader for %s: %q", away, got)
			}
			stop()
		}
	})
}
