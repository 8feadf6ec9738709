// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
)

var releasedRuns = runs

// Each test starts a cluster, and 256 shards would take most of its time, above all with the race detector. The
// simulator and the examples use the real declaration.
func init() {
	runs = place.Entities(runs.Name(), newState, place.Transactional(), place.Idle(2*time.Second), byStatus, place.Shards(16))
}

// UseReleasedShards applies to the workflows that a test defines afterwards.
func UseReleasedShards(t *testing.T) {
	few := runs
	runs = releasedRuns
	t.Cleanup(func() { runs = few })
}
