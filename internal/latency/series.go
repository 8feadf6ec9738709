// SPDX-License-Identifier: Apache-2.0

package latency

import (
	"maps"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// Series is a copy of a histogram.
type Series struct {
	Labels  Labels
	Buckets []uint64 // by Bounds, not cumulative
	Sum     time.Duration
}

// Count returns the number of observations.
func (s Series) Count() (n uint64) {
	for _, b := range s.Buckets {
		n += b
	}
	return n
}

// Quantile estimates a quantile by linear interpolation within its bucket, as Prometheus does. It is at most the
// highest bound.
func (s Series) Quantile(q float64) time.Duration {
	rank, lower := q*float64(s.Count()), time.Duration(0)
	for i, n := range s.Buckets[:min(len(s.Buckets), len(Bounds))] {
		if n > 0 && rank <= float64(n) {
			return lower + time.Duration(float64(Bounds[i]-lower)*rank/float64(n))
		}
		rank, lower = rank-float64(n), Bounds[i]
	}
	return lower
}

// Report is the result of [Recorder.Recent] on one node.
type Report struct {
	Node   string
	Series []Series
	Period time.Duration
}

// Reports are the reports of several nodes.
type Reports struct {
	Nodes  []Report
	Silent []string // nodes that did not answer, or run an older build
}

// Total is the sum of one histogram over several nodes.
type Total struct {
	Series
	Rate float64 // observations per second
}

// Merge adds up the series with equal labels, and sorts them.
func Merge(reports []Report) []Total {
	totals := map[Labels]Total{}
	for _, r := range reports {
		for _, s := range r.Series {
			t, ok := totals[s.Labels]
			if !ok {
				t.Series = Series{Labels: s.Labels, Buckets: make([]uint64, len(Bounds)+1)}
			}
			for i, n := range s.Buckets {
				t.Buckets[min(i, len(Bounds))] += n
			}
			t.Sum += s.Sum
			t.Rate += float64(s.Count()) / max(r.Period, time.Second).Seconds()
			totals[s.Labels] = t
		}
	}
	return coldsort.Sorted(maps.Values(totals), func(a, b Total) int { return byLabels(a.Series, b.Series) })
}
