// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime/metrics"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

const (
	// observePerTurn, times the turns of a flow, is the least time between two of its observations. It keeps the
	// monitor's CPU use at a few percent however many turns are blocked.
	observePerTurn = 8 * time.Microsecond

	// computedAfter is the CPU time from which the next turn of a task belongs to the flow with computedBit.
	computedAfter = 5 * time.Millisecond
)

// flowWatcher is the part of the monitor that observes detached turns, and applies the decisions of limit.go and
// aging.go.
type flowWatcher struct {
	s          *Scheduler
	awakeSince int64 // nothing is known about the time before

	crowd crowd

	// Reused buffers.
	inUse   []flowSize
	turns   []*detachedTurn
	samples []sample
}

type flowSize struct {
	flow  *flow
	turns int
}

// watch updates the limits of the flows, and starts the turns that they allow. It reports whether any flow needs
// another observation soon.
func (w *flowWatcher) watch(now int64) (busy bool) {
	s := w.s
	s.changed.Store(false)
	w.inUse = w.inUse[:0]
	s.mu.Lock()
	for _, f := range s.flows {
		last := &f.limiter.last
		active := f.queue.n+f.started+f.finished+last.Runnable+last.Computing+last.Heavy+last.Overtakers > 0 || last.aged()
		busy = busy || active
		if active || len(f.turns)+last.Threads > 0 {
			w.inUse = append(w.inUse, flowSize{f, len(f.turns)})
		} else {
			f.observedAt = now
			clear(f.fresh)
			f.fresh = f.fresh[:0]
		}
	}
	s.mu.Unlock()
	for _, f := range w.inUse {
		if time.Duration(now-f.flow.observedAt) >= observePerTurn*time.Duration(f.turns) {
			w.update(f.flow, now)
		}
	}
	for _, f := range w.inUse {
		s.mu.Lock()
		f.flow.extra = w.crowd.extra(f.flow.limiter)
		f.flow.unjamLocked(w.crowd)
		if s.mayStartLocked(f.flow) {
			s.dispatchLocked(f.flow)
		} else {
			s.mu.Unlock()
		}
	}
	return busy
}

// update observes one flow, and sets its limit.
func (w *flowWatcher) update(f *flow, now int64) {
	s := w.s
	s.mu.Lock()
	w.turns = append(w.turns[:0], f.turns...)
	p := f.takeProgressLocked(stampOf(s.Exact()))
	s.mu.Unlock()

	elapsed := time.Duration(now - max(f.observedAt, w.awakeSince))
	f.observedAt = now
	o := observe(w.sample(), p, elapsed, s.cpus())
	f.limiter = w.crowd.decide(f.limiter, o)
	for _, d := range w.turns {
		if d.history.cpu >= computedAfter {
			d.computed.Store(true)
			d.active.Store(int64(d.history.active))
		}
		if d.history.blocked && !d.blocked.Load() {
			d.blocked.Store(true)
		}
	}
	clear(w.turns)
	clear(w.samples)

	s.mu.Lock()
	f.limit = int(f.limiter.limit)
	f.expensive.Store(f.limiter.expensive())
	f.lasting = o.Heavy+o.waiters() > 0
	f.addScoreLocked(time.Duration(o.waiters()) * seenScore)
	if s.record != nil {
		s.record(f, f.limiter.last)
	}
	s.mu.Unlock()
}

// sample reads the states of w.turns.
func (w *flowWatcher) sample() []sample {
	w.samples = w.samples[:0]
	known := true
	for _, d := range w.turns {
		state, begun := d.state()
		known = known && state != goid.Unknown
		w.samples = append(w.samples, sample{state, begun, &d.history})
	}
	if !known {
		active, threads := programLoad()
		guessStates(w.samples, active, threads, w.s.cpus())
	}
	return w.samples
}

// programLoad returns the number of other goroutines that run or are runnable, and that of all threads.
func programLoad() (active, threads int) {
	samples := []metrics.Sample{
		{Name: "/sched/goroutines/runnable:goroutines"},
		{Name: "/sched/goroutines/running:goroutines"},
		{Name: "/sched/threads/total:threads"},
	}
	metrics.Read(samples)
	active = int(samples[0].Value.Uint64()+samples[1].Value.Uint64()) - 1
	return max(active, 0), int(samples[2].Value.Uint64())
}
