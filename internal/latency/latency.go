// SPDX-License-Identifier: Apache-2.0

package latency

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Operation is what a histogram measures.
type Operation string

// The operations, with the meaning of their labels.
const (
	Call   Operation = "call"    // Name is a kind, a singleton or a server's type, Detail the type of the message
	Commit Operation = "commit"  // Name is a kind or a singleton
	WakeUp Operation = "wake-up" // Name is a kind
	HTTP   Operation = "http"    // Name is the pattern of a route
	Sync   Operation = "sync"    // of the Raft log; it has no labels
)

// Labels identify a histogram.
type Labels struct {
	Operation    Operation
	Name, Detail string
}

// MaxSeries is the number of histograms for each operation. Further labels share one with the name [Other].
const MaxSeries = 100

// Other is the name and the detail of the histogram for labels beyond [MaxSeries].
const Other = "other"

// Bounds are the inclusive upper bounds of the buckets. One more bucket has no bound.
var Bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// Of returns the Recorder of a node.
func Of(node nodelocal.Node) *Recorder { return nodelocal.Get[*Recorder](node) }

// Recorder holds the histograms of one node. It records nothing until Enable is called, so a program without a reader
// does not pay for the clock. The zero value is ready, and all methods are safe for concurrent use.
type Recorder struct {
	// Plain has the calls to ordinary servers, by the types of the server and the message. Enable does not affect it.
	Plain OnDemand

	enabled    atomic.Bool
	histograms atomic.Pointer[map[Labels]*histogram] // replaced under mu, never changed

	mu           sync.Mutex
	series       map[Operation]int
	older, newer checkpoint
}

type histogram struct {
	buckets [len(Bounds) + 1]atomic.Uint64
	sum     atomic.Int64
}

type checkpoint struct {
	at     time.Time
	series map[Labels]Series
}

// Enable starts recording.
func (r *Recorder) Enable() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.enabled.Swap(true) {
		r.older.at = time.Now()
		r.newer.at = r.older.at
	}
}

// Enabled reports whether anything is recorded.
func (r *Recorder) Enabled() bool { return r.enabled.Load() }

// Start returns the time to pass to Observe. It is zero if the recorder is disabled.
func (r *Recorder) Start() time.Time {
	if !r.enabled.Load() {
		return time.Time{}
	}
	return time.Now()
}

// Observe records the time since began, unless that is zero.
func (r *Recorder) Observe(l Labels, began time.Time) {
	if began.IsZero() {
		return
	}
	took, h := time.Since(began), r.histogram(l)
	bucket, _ := slices.BinarySearch(Bounds[:], took)
	h.buckets[bucket].Add(1)
	h.sum.Add(int64(took))
}

func (r *Recorder) load() map[Labels]*histogram {
	if m := r.histograms.Load(); m != nil {
		return *m
	}
	return nil
}

func (r *Recorder) histogram(l Labels) *histogram {
	if h := r.load()[l]; h != nil {
		return h
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.load()
	l.Name, l.Detail = strings.ToValidUTF8(l.Name, "?"), strings.ToValidUTF8(l.Detail, "?")
	if old[l] == nil && r.series[l.Operation] >= MaxSeries {
		l.Name = Other
		if l.Operation == Call {
			l.Detail = Other
		}
	}
	if h := old[l]; h != nil {
		return h
	}
	if r.series == nil {
		r.series = map[Operation]int{}
	}
	r.series[l.Operation]++
	next := map[Labels]*histogram{l: {}}
	maps.Copy(next, old)
	r.histograms.Store(&next)
	return next[l]
}

// All returns everything that has been recorded, sorted by labels.
func (r *Recorder) All() []Series {
	var list []Series
	for l, h := range r.load() {
		s := Series{Labels: l, Sum: time.Duration(h.sum.Load()), Buckets: make([]uint64, len(h.buckets))}
		for i := range h.buckets {
			s.Buckets[i] = h.buckets[i].Load()
		}
		list = append(list, s)
	}
	coldsort.Sort(list, byLabels)
	return list
}

// window is the least age of the checkpoint that Recent subtracts.
const window = 30 * time.Second

// Recent returns what was recorded lately, and in what period. For a reader that polls, the period is between 30 and
// 60 seconds. After a pause it begins at the last read.
func (r *Recorder) Recent() (list []Series, period time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.enabled.Load() {
		return nil, 0
	}
	all, now := r.All(), time.Now()
	if now.Sub(r.newer.at) >= window {
		r.older, r.newer = r.newer, checkpoint{now, map[Labels]Series{}}
		for _, s := range all {
			r.newer.series[s.Labels] = s
		}
	}
	for _, s := range all {
		before := r.older.series[s.Labels]
		s.Buckets, s.Sum = slices.Clone(s.Buckets), s.Sum-before.Sum
		for i, n := range before.Buckets {
			s.Buckets[i] -= n
		}
		if s.Count() > 0 {
			list = append(list, s)
		}
	}
	return list, now.Sub(r.older.at)
}

func byLabels(a, b Series) int {
	x, y := a.Labels, b.Labels
	return cmp.Or(cmp.Compare(x.Operation, y.Operation), cmp.Compare(x.Name, y.Name), cmp.Compare(x.Detail, y.Detail))
}
