// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// A turn that blocks or computes for long must not hold a token. Such a turn is detached: it has a goroutine of its
// own, and counts against the limit of its flow. The life of a detached turn is:
//
//  1. Its task waits in the queue of the flow, until dispatchLocked starts it. Or the turn starts on a token, and the
//     monitor detaches it.
//  2. The runner calls begin when it gets a CPU.
//  3. The runner calls finishLocked when the turn returns or parks.

// flowID is a Key, shifted left, and computedBit. Tasks whose last turn computed for long have a flow of their own, so
// that they do not delay tasks for which the same handler is cheap.
type flowID uint16

const computedBit flowID = 1

// A flow is slow while its score is positive. Turns that last add their duration to it, and short turns subtract
// theirs. So a flow is slow if it spends most of its time in turns that last, and a single stall of the machine is soon
// forgotten.
const (
	maxScore  = 50 * time.Millisecond
	shortTurn = 50 * time.Microsecond // the least that a turn subtracts
	seenScore = 2 * tick              // added for a turn that the monitor has seen blocked, or has detached
)

// freshPerToken bounds the fresh turns of a flow: those that have been started, and have not been seen to block.
// A limit is high if the turns have been cheap. If they suddenly compute, the monitor would wait behind them in Go's
// run queue before it could lower the limit. So the goroutine that starts a turn checks this bound itself.
const freshPerToken = 8

// flow is the tasks of one flowID. It is created when one of their turns lasts. Scheduler.mu guards its fields, except
// where noted.
type flow struct {
	score     atomic.Int64 // a time.Duration; written under Scheduler.mu
	count     atomic.Int32 // len(turns); likewise
	expensive atomic.Bool  // a turn costs more than longTurn; likewise

	queue   list            // ready tasks
	turns   []*detachedTurn // in progress
	limit   int             // of len(turns), for new turns; at least 1
	extra   int             // turns beyond limit, and beyond the bound on fresh turns: see aging.go
	fresh   []*detachedTurn // the fresh turns, and some that no longer are
	lasting bool            // turns are heavy or have just blocked: the flow stays slow, or more of them could start on tokens

	lastReadyAt stamp // of the task that has started last
	shelf       shelf

	started, finished int // turns since the last observation
	heavyEnds         heavyEnds

	limiter    limiter // monitor only
	observedAt int64   // monitor only
}

// detachedTurn is a turn that runs without a token.
type detachedTurn struct {
	flow     *flow
	runner   *runner
	index    int          // in flow.turns; guarded by Scheduler.mu
	created  int64        // when it was started or detached
	starting atomic.Bool  // its runner has not called begin
	finished bool         // guarded by Scheduler.mu
	began    int64        // set by begin, or by the monitor that has detached it
	taken    bool         // the monitor has detached it
	computed atomic.Bool  // the monitor has seen it compute for long
	blocked  atomic.Bool  // the monitor has seen it block
	active   atomic.Int64 // history.active, once it has computed for long
	history  history      // monitor only
}

// runner is the part of a worker or Plain that the monitor sees. While holding is set, it has either tok or detached.
type runner struct {
	tok      atomic.Pointer[token]        // nil: none, or lost to the monitor
	detached atomic.Pointer[detachedTurn] // written under Scheduler.mu
	holding  bool                         // it has a right to run, and has not given it back; the runner's own

	// The runner writes these without synchronization, because an atomic store in each turn would slow down messages.
	// The monitor reads them with current. A stale value costs one wrong sample.
	flow flowID  // of the current or last turn
	g    uintptr // the goroutine that runs the turn; 0 between turns
}

// current returns what the runner is probably running.
//
//go:norace
//go:noinline
func (r *runner) current() (flowID, uintptr) { return r.flow, r.g }

// slowFlow returns the flow of t if its turns start detached, and otherwise nil.
func (s *Scheduler) slowFlow(t *Task) *flow {
	if f := s.flowByID[t.flow%(2*maxKeys)].Load(); f != nil && s.startsDetached(t, f) {
		return f
	}
	return nil
}

func (s *Scheduler) startsDetached(t *Task, f *flow) bool {
	if f.score.Load() == 0 {
		return false
	}
	if t.parked != nil && t.parked.why == whyWoke { // its turn is still in the flow, and may be what fills the limit
		return false
	}
	// On a token, a producer alternates with its consumer. Detached, it runs in parallel, contends for the mailbox,
	// never fills it, and so stays detached. The exception ends before it could break the limit.
	return t.parked == nil || !t.parked.Throttled || int(f.count.Load()) >= s.cpus()
}

func (s *Scheduler) flowLocked(id flowID) *flow {
	f := s.flowByID[id].Load()
	if f == nil {
		f = &flow{limit: s.cpus(), observedAt: s.Now() - int64(tick)}
		f.limiter = newLimiter(s.cpus(), id&computedBit != 0)
		s.flows = append(s.flows, f)
		s.flowByID[id].Store(f)
	}
	return f
}

// addScoreLocked changes the score of f within its bounds.
func (f *flow) addScoreLocked(d time.Duration) {
	var least time.Duration
	if f.lasting {
		least = shortTurn
	}
	score := time.Duration(f.score.Load()) + d
	f.score.Store(int64(min(max(score, least), maxScore)))
}

// noteLasted records that a turn has lasted on a token before the monitor noticed.
func (s *Scheduler) noteLasted(id flowID, took time.Duration) {
	s.mu.Lock()
	s.flowLocked(id).addScoreLocked(took)
	s.mu.Unlock()
}

// divert queues t in its flow, if that is slow. A scheduler that is closing runs all turns on tokens. If the caller is
// about to finish a turn of the flow after, it starts the next turn itself.
func (s *Scheduler) divert(t *Task, after *flow) (queued bool) {
	f := s.slowFlow(t)
	if f == nil {
		return false
	}
	s.mu.Lock()
	if s.isClosed() {
		s.mu.Unlock()
		return false
	}
	f.queue.push(t)
	if f == after {
		s.mu.Unlock()
	} else {
		s.dispatchLocked(f)
	}
	return true
}

// state returns what the turn is doing, and whether it has begun.
func (d *detachedTurn) state() (state goid.State, begun bool) {
	_, g := d.runner.current()
	if g == 0 || d.starting.Load() {
		return goid.Runnable, false
	}
	return goid.StateOf(g), true
}

// staleLocked reports whether the turn is no longer fresh.
func (d *detachedTurn) staleLocked() bool {
	if d.finished {
		return true
	}
	state, begun := d.state()
	return begun && state != goid.Running && state != goid.Preempted
}

// mayStartLocked reports whether a task of f waits whose turn may start.
func (s *Scheduler) mayStartLocked(f *flow) bool {
	if f.queue.n == 0 || len(f.turns) >= f.limit+f.extra {
		return false
	}
	most := freshPerToken*s.cpus() + f.extra
	if len(f.fresh) >= most {
		f.fresh = slices.DeleteFunc(f.fresh, (*detachedTurn).staleLocked)
	}
	return len(f.fresh) < most
}

// dispatchLocked starts as many turns of f as it may. It is called with mu held and returns without it.
func (s *Scheduler) dispatchLocked(f *flow) {
	if f.score.Load() == 0 && f.queue.n > 0 {
		s.returnToTokensLocked(f)
		defer s.wakeForShared()
	}
	for s.mayStartLocked(f) {
		t := f.popLocked()
		d := &detachedTurn{created: s.Now()}
		d.starting.Store(true)
		if t.plain {
			p := plainOf(t)
			p.holding = true
			d.runner = &p.runner
			f.addLocked(d)
			s.mu.Unlock()
			p.woken <- struct{}{}
		} else {
			w, spare := s.workerLocked()
			w.assignLocked(t, f, d)
			s.mu.Unlock()
			w.start(spare)
		}
		s.mu.Lock()
	}
	s.mu.Unlock()
	s.flowChanged()
}

// popLocked takes the task that starts next.
func (f *flow) popLocked() *Task {
	t := f.queue.pop()
	f.lastReadyAt = t.readyAt
	return t
}

// returnToTokensLocked moves the tasks of f to the front of the shared queue.
func (s *Scheduler) returnToTokensLocked(f *flow) {
	f.unshelveLocked()
	s.shared.prepend(&f.queue)
	s.glen.Store(int32(s.shared.n))
}

// addLocked makes d the turn of its runner, and counts it in f.
func (f *flow) addLocked(d *detachedTurn) {
	d.flow, d.index = f, len(f.turns)
	f.turns = append(f.turns, d)
	if len(f.fresh) > 2*len(f.turns) {
		f.fresh = slices.DeleteFunc(f.fresh, func(d *detachedTurn) bool { return d.finished })
	}
	if !d.taken {
		f.fresh = append(f.fresh, d)
	}
	f.count.Add(1)
	f.started++
	d.runner.detached.Store(d)
}

// begin is called by a runner that has been given a detached turn, before it runs the turn.
func (s *Scheduler) begin(d *detachedTurn) {
	if d.starting.Load() {
		s.mu.Lock()
		s.dispatchLocked(d.flow) // the turns that began before this one may have blocked
		d.starting.Store(false)
	}
	d.began = s.refresh()
}

// settleDetached is Task.ended for a turn that runs on r without a token.
func (s *Scheduler) settleDetached(t *Task, r *runner) (long bool) {
	d := r.detached.Load()
	if d == nil { // the monitor is detaching it right now
		return t.ended(true, false)
	}
	took := time.Duration(s.refresh() - d.began)
	return t.ended(took > longTurn, d.wasHeavy(took))
}

func (d *detachedTurn) wasHeavy(took time.Duration) bool {
	return wasHeavy(took, d.computed.Load(), d.blocked.Load(), d.flow.expensive.Load())
}

// finishLocked ends the detached turn of r, and returns its flow. The caller must dispatch that.
func (s *Scheduler) finishLocked(r *runner) *flow {
	d := r.detached.Load()
	s.accountLocked(d)
	r.removeLocked()
	return d.flow
}

// accountLocked lets a flow learn from a turn that has returned or parked, and returns its duration.
func (s *Scheduler) accountLocked(d *detachedTurn) (took time.Duration) {
	f, now := d.flow, s.refresh()
	took = time.Duration(now - d.began)
	f.finished++
	if took > longTurn {
		f.addScoreLocked(took)
	} else {
		f.addScoreLocked(-max(took, shortTurn))
	}
	if d.wasHeavy(took) {
		f.heavyEnds.add(stampOf(now), time.Duration(d.active.Load()), s.cpus())
	}
	return took
}

// removeLocked gives up the runner's place in its flow.
func (r *runner) removeLocked() {
	r.holding = false
	d := r.detached.Swap(nil)
	d.finished = true
	f := d.flow
	last := len(f.turns) - 1
	f.turns[d.index] = f.turns[last]
	f.turns[d.index].index = d.index
	f.turns[last] = nil
	f.turns = f.turns[:last]
	f.count.Add(-1)
}

// finish ends the detached turn of a runner that takes no further turn of the flow.
func (s *Scheduler) finish(r *runner) {
	s.mu.Lock()
	s.dispatchLocked(s.finishLocked(r))
}

// takeProgressLocked returns the progress of f since the last call.
func (f *flow) takeProgressLocked(now stamp) progress {
	p := progress{Started: f.started, Finished: f.finished, Queued: f.queue.n}
	f.started, f.finished = 0, 0
	readyAt := now
	if first := f.queue.head; first != nil {
		readyAt = first.readyAt
	}
	p.Waited = now.since(readyAt)
	p.Overtakers, p.HeavyTook = f.heavyEnds.after(readyAt)
	return p
}

// flowChanged makes the monitor observe the flows.
func (s *Scheduler) flowChanged() {
	if !s.changed.Load() {
		s.changed.Store(true)
	}
	if s.asleep.Load() {
		s.kickMonitor()
	}
}
