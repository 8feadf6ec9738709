// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/metrics"
)

// A group whose leader is back at once can be used. One whose leader stays away cannot.
func TestScrapeWaitsForLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		for away, want := range map[time.Duration]string{350 * time.Millisecond: "0", time.Second: "1"} {
			stop := opsfake.Serve(t, n, ops.DatabaseFeature, opsfake.Leaderless(away))
			expectLines(t, metrics.Handler(n, metrics.Options{}), `banyan_db_groups{state="unusable"} `+want)
			stop()
		}
	})
}
