// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// row is a process as a survey sees it. Rates are negative if there are none yet.
type row struct {
	*procinfo.Sample
	node           *banyan.Node
	brief          bool    // see banyan.Node.BriefSamples
	stuck          bool    // by the word of the node's monitor
	in, out, turns float64 // a second
	grown          int     // of its queue
	old            bool    // it ran already at the time that rates are measured from
}

// rates remembers the counters of earlier surveys, so that a question about all processes can say how fast they grow.
type rates struct {
	mu     sync.Mutex
	base   snapshot // what rates are measured from
	latest snapshot // becomes the base when it is old enough
}

// snapshot has the counters of all processes at one time, by their numbers.
type snapshot struct {
	at   time.Time
	list []counters
}

// counters are those of a process at one time.
type counters struct {
	serial         uint32
	queue          int32
	in, out, turns uint64
}

// The age of what rates are measured from.
const (
	minBase   = time.Second
	maxBase   = 10 * time.Second
	firstBase = 250 * time.Millisecond // the first one to ask waits that long
)

// AtOnce returns a context whose queries do not wait to measure rates. Without a recent earlier query, the rates are
// then unknown, and the next query has them.
func AtOnce(ctx context.Context) context.Context { return context.WithValue(ctx, atOnceKey{}, true) }

type atOnceKey struct{}

func atOnce(ctx context.Context) bool { return ctx.Value(atOnceKey{}) != nil }

// mode says how a survey is made.
type mode uint8

const (
	wait     mode = 1 << iota // the first one takes a moment, so that there are rates
	complete                  // each sample has name, parent and restarts; without it processOf fetches them
)

// when is m, or no mode.
func (m mode) when(yes bool) mode {
	if yes {
		return m
	}
	return 0
}

// survey calls f for each process of the node.
func (r *rates) survey(ctx context.Context, n *banyan.Node, how mode, f func(*row)) {
	if how&wait != 0 {
		backoff.Sleep(ctx, r.prepare(n))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	var next *snapshot
	if now.Sub(r.latest.at) >= minBase {
		r.base, r.latest = r.latest, r.base
		r.latest.at, next = now, &r.latest
	}
	from := snapshot{}
	switch {
	case now.Sub(r.base.at) < 2*maxBase:
		from = r.base
	case now.Sub(r.latest.at) >= firstBase:
		from = r.latest
	}
	from.compare(n, how, next, f)
}

// prepare sees to it that there is a snapshot to measure from, and says how long it is until that is old enough.
func (r *rates) prepare(n *banyan.Node) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.latest.at) > maxBase {
		r.base.at, r.latest.at = time.Time{}, now
		snapshot{}.compare(n, 0, &r.latest, func(*row) {})
	}
	if now.Sub(r.base.at) < maxBase {
		return 0
	}
	return time.Until(r.latest.at.Add(firstBase))
}

// surveyOver is a survey of what happens from now on, for so long. Restarts are those of that time.
func surveyOver(ctx context.Context, n *banyan.Node, window time.Duration, f func(*row)) error {
	type child struct {
		parent banyan.PID
		label  string
	}
	from, restarts := snapshot{at: time.Now()}, map[child]uint64{}
	snapshot{}.compare(n, complete, &from, func(r *row) {
		if r.Restarts > 0 {
			restarts[child{r.Parent, r.Label}] = r.Restarts
		}
	})
	backoff.Sleep(ctx, window)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	from.compare(n, complete, nil, func(r *row) {
		if r.old {
			r.Restarts = 0
		} else {
			r.Restarts -= min(r.Restarts, restarts[child{r.Parent, r.Label}])
		}
		f(r)
	})
	return nil
}

// compare calls f for each process with its rates since the snapshot; without, if that is the zero one. It writes the
// counters into next, unless that is nil.
func (from snapshot) compare(n *banyan.Node, how mode, next *snapshot, f func(*row)) {
	known, perSecond := !from.at.IsZero(), 1/max(time.Since(from.at).Seconds(), 0.001)
	if next != nil && next.list == nil {
		next.list = make([]counters, n.Stats().Processes*9/8)
	}
	stuck, samples := stuckOn(n), friend.Of[banyan.Node]().BriefSamples
	if how&complete != 0 {
		samples = friend.Of[banyan.Node]().Samples
	}
	x := row{node: n, brief: how&complete == 0, in: -1, out: -1, turns: -1}
	samples(n, func(s *procinfo.Sample) bool {
		x.Sample, x.stuck = s, s.Running && stuck[s.PID]
		i := int(s.PID.ID)
		if known {
			var old counters // of a process that is new: it began at nothing
			x.old = i < len(from.list) && from.list[i].serial == s.PID.Serial
			if x.old {
				old = from.list[i]
			}
			x.in, x.out, x.turns = float64(s.In-old.in)*perSecond, float64(s.Out-old.out)*perSecond, float64(s.Turns-old.turns)*perSecond
			x.grown = max(s.Queue-int(old.queue), 0)
		}
		if next != nil {
			if i >= len(next.list) {
				next.list = append(next.list, make([]counters, i+1-len(next.list)+i/4)...)
			}
			next.list[i] = counters{s.PID.Serial, int32(s.Queue), s.In, s.Out, s.Turns}
		}
		f(&x)
		return true
	})
}

// totals are sums over processes.
type totals struct {
	queue          int
	bytes          int64
	in, out, turns float64
	rows           int
}

func (t *totals) add(r *row) {
	if t.rows == 0 && r.in < 0 {
		t.in, t.out, t.turns = -1, -1, -1
	}
	t.rows++
	t.queue += r.Queue
	t.bytes += r.Bytes
	if r.in >= 0 {
		t.in, t.out, t.turns = t.in+r.in, t.out+r.out, t.turns+r.turns
	}
}
