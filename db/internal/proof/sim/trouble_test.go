// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// troubles are what operators and machines do to nodes besides ending them. Each has a bug that only it shows: see
// TestFlaws.
var troubles = []struct {
	name string
	with func(o *Options)
}{
	{"a folder is put back from a copy", putBack},
	{"a node is forgotten that still commits", expel},
	{"readers stand still", dawdle},
	{"a node runs on a copy of another one's folder", twin},
}

func putBack(o *Options) { o.PutBack, o.Calm = true, true }
func expel(o *Options)   { o.Expel, o.Calm = true, true }
func dawdle(o *Options)  { o.Dawdle, o.Calm = true, true }
func twin(o *Options)    { o.Twin, o.Calm = true, true }

// sparse gives each node a replica of each group. No node is left to replace a lost one, so there are no faults.
func sparse(o *Options) { o.Sparse, o.Nodes, o.Calm = true, 3, true }

// troubled adds one trouble, or none, to the faults of a run. The seed says which: each meets each mood.
func troubled(o Options) Options {
	o.QuorumReads = true
	switch o.Seed / uint64(moods) % 8 {
	case 1, 2:
		o.Installing, o.FlushBytes = true, 1<<10
	case 3:
		o.Expel = o.Traders > 0
	case 4:
		o.Dawdle = true
	case 5:
		o.PutBack = true
	case 6:
		if o.Cuts == 0 {
			twin(&o) // alone: with its original away, a copy is a voter that has forgotten its word, which raft cannot bear
		}
	case 7:
		o.Sparse = true
	}
	return o
}

// TestTroubles: none of them makes transactions wrong.
func TestTroubles(t *testing.T) {
	needs.Time(t)
	for _, x := range troubles {
		t.Run(x.name, func(t *testing.T) {
			var sum Stats
			for i := *first; i < *first+*trades; i++ {
				o := trading(i)
				x.with(&o)
				sum.add(seed(t, o, fmt.Sprintf("-seed %d -trades 1", i)).Stats())
			}
			t.Logf("%+v", sum)
		})
	}
}

// TestBrokenInstallations: nodes crash while they take snapshots in, with other leaders afterwards.
func TestBrokenInstallations(t *testing.T) {
	needs.Time(t)
	var sum Stats
	for i := *first; i < *first+*count; i++ {
		s := seed(t, Options{Seed: i, Installing: true, Calm: true, FlushBytes: 1 << 10}, fmt.Sprintf("-seed %d -seeds 1", i))
		sum.add(s.Stats())
	}
	if sum.Broken == 0 || *count >= uint64(moods) && sum.Arrived == 0 {
		t.Errorf("%d installations were broken off, and %d nodes have come as far without", sum.Broken, sum.Arrived)
	}
	t.Logf("%+v", sum)
}

// TestSenderRestartsInASnapshot: a leader crashes while it sends one, leads again, and sends a newer one under the same
// number. The two are not mixed.
func TestSenderRestartsInASnapshot(t *testing.T) { seed(t, troubled(trading(654)), "") }
