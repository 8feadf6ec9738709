// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"math"
	"time"

	"github.com/banyan-go/banyan/internal/gather"
)

const gatherCommand = "gather"

// gather makes all nodes agree to gather for a while, whatever their programs do.
func (o operator) gather(a *Action) error {
	const spreadTime = 5 * second
	o.gatherings.Add(1)
	sleep(a.For)
	o.gatherings.Add(-1)
	sleep(spreadTime)
	return nil
}

// editSample keeps only what a node has seen of the others. Its period outlasts every rest.
func (w *world) editSample(s *gather.Sample) {
	*s = gather.Sample{Period: 24 * time.Hour, Nodes: s.Nodes, Gathered: s.Gathered, Commits: math.MaxInt32}
	if w.gatherings.Load() == 0 {
		s.CPU = 1
	}
}
