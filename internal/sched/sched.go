// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Scheduler shares its tokens among the tasks that are ready.
type Scheduler struct {
	turn  Turn
	start time.Time

	fixedCPUs int          // 0: follow GOMAXPROCS
	inUse     atomic.Int32 // tokens that are not retired; written by the monitor
	retired   []*token     // monitor only

	pausedUntil atomic.Int64 // on the clock of Exact; 0 unless a simulation has called Pause

	flowByID [2 * maxKeys]atomic.Pointer[flow] // written under mu

	idle    idleStack
	glen    atomic.Int32 // tasks in shared, for a look without the lock; written under mu
	closed  atomic.Bool  // written under mu
	restAt  atomic.Int64 // no worker rests before this time: see replaceResting
	asleep  atomic.Bool  // the monitor waits on kick, and now is stale
	taken   atomic.Bool  // a token was taken since the monitor's last tick
	changed atomic.Bool  // a flow has changed since the monitor's last tick

	_   apart
	now atomic.Int64 // coarse clock, see Now
	_   apart

	mu     sync.Mutex
	shared list                     // tasks that wait for a token, from outside or overflown
	flows  []*flow                  // those of flowByID
	rested flow                     // the workers that have lost their tokens between turns; the monitor ignores it
	spare  []*worker                // waiting for a token or a detached turn
	live   int                      // workers that Close waits for: all but those in detached turns
	ended  sync.Cond                // signals that live has fallen to 0
	waited time.Duration            // see Waits.Total
	record func(*flow, observation) // set by tests that record a load

	kick chan struct{}
	over chan struct{} // the monitor has ended
}

// New starts a scheduler with a token for each of that many CPUs, up to maxTokens. If cpus is not positive, it follows
// GOMAXPROCS. turn runs the tasks.
func New(cpus int, turn Turn) *Scheduler {
	goid.Prepare()
	s := &Scheduler{turn: turn, start: time.Now(), kick: make(chan struct{}, 1), over: make(chan struct{})}
	s.ended.L = &s.mu
	s.fixedCPUs = max(cpus, 0)
	s.idle.all.Store(new([]*token))
	s.resize()
	s.asleep.Store(true)
	go s.monitor()
	return s
}

// Close waits until running turns have ended, ends the workers and returns. Tasks that are ready still get their turns;
// none may become ready afterwards. Detached turns (stuck in a handler) are waited for only until they are closeGrace old.
func (s *Scheduler) Close() {
	s.mu.Lock()
	s.closed.Store(true)
	spare := s.spare
	s.spare = nil
	for _, f := range s.flows {
		s.returnToTokensLocked(f)
	}
	s.mu.Unlock()
	for _, w := range spare {
		w.wake <- struct{}{}
	}
	if s.wanted() {
		s.wakeOne()
	}
	s.kickMonitor()
	<-s.over
	s.mu.Lock()
	for s.live > 0 {
		s.ended.Wait()
	}
	s.mu.Unlock()
	s.closeLenders()
}

// endedLocked notes that a worker has ended, or runs on without a token.
func (s *Scheduler) endedLocked() {
	s.live--
	if s.live == 0 {
		s.ended.Broadcast()
	}
}

func (s *Scheduler) isClosed() bool { return s.closed.Load() }

// Now is a coarse monotonic clock in nanoseconds since the scheduler's start: within about a tick of the real one while
// anything runs, and exact when nothing does. It costs a load or two. It stops while the monitor is stalled, so
// deadlines must use Exact.
func (s *Scheduler) Now() int64 {
	if s.asleep.Load() {
		return s.Exact()
	}
	return s.now.Load()
}

// Exact reads the real clock, on the scale of Now.
func (s *Scheduler) Exact() int64 { return int64(time.Since(s.start)) }

// At puts a time on the scale of Now.
func (s *Scheduler) At(t time.Time) int64 { return int64(t.Sub(s.start)) }

// Time is the other way round.
func (s *Scheduler) Time(at int64) time.Time { return s.start.Add(time.Duration(at)) }

// refresh reads the real clock, and sets the coarse one where that has fallen behind: not each time, for every worker
// looks at it.
func (s *Scheduler) refresh() int64 {
	now := s.Exact()
	if now-s.now.Load() > int64(tick/16) {
		s.now.Store(now)
	}
	return now
}

// Ready queues a task for its turn, or for the rest of a turn that was parked. from is the coroutine on which the caller
// runs, nil if it runs on none.
func (s *Scheduler) Ready(t *Task, from *Coro) {
	if from == nil || s.slowFlow(t) != nil {
		s.push(t)
		return
	}
	if g := from.w.guest; g != nil && from == &g.co {
		if !g.accept(t) {
			s.push(t)
		}
		return
	}
	k := from.w.tok.Load()
	if k == nil {
		s.push(t)
		return
	}
	t = k.slot.Swap(t)
	if from.w.tok.Load() != k { // taken away meanwhile: the token may be idle, with nobody to look at its slot
		if mine := k.takeSlot(); mine != nil {
			s.push(mine)
		}
		if t != nil {
			s.push(t)
		}
		return
	}
	if t != nil {
		pausepoint.Here("sched: slot taken, the task that was there in no queue")
		s.pushLocal(t, k, from.w)
	}
}

// ReadyBehind is Ready for a task that need not be next: if others wait at the caller's worker, it goes behind them.
func (s *Scheduler) ReadyBehind(t *Task, from *Coro) {
	if from != nil && s.slowFlow(t) == nil {
		if k := from.w.tok.Load(); k != nil && k.qlen.Load() > 0 {
			pausepoint.Here("sched: queue chosen, task not in it")
			s.pushLocal(t, k, from.w)
			return
		}
	}
	s.Ready(t, from)
}

// pushLocal queues a task at the token that w has, or had a moment ago.
func (s *Scheduler) pushLocal(t *Task, k *token, w *worker) {
	t.readyAt = stampOf(w.s.now.Load()) // k may belong to another node of this program
	k.push(t)
	if w.tok.Load() != k {
		s.flush(k)
	} else if k.shares.Load() && s.idle.len() > 0 {
		s.wakeOne()
	}
}

// push queues a task in its flow if that is slow. Otherwise it queues it for any worker, and sees to it that one is awake.
func (s *Scheduler) push(t *Task) {
	t.readyAt = stampOf(s.Now())
	if s.divert(t, nil) {
		return
	}
	s.mu.Lock()
	s.pushLocked(t)
	s.mu.Unlock()
	s.wakeForShared()
}

// wakeForShared sees to it that somebody comes for what has just been put into the shared queue.
func (s *Scheduler) wakeForShared() {
	if s.idle.len() > 0 {
		s.wakeOne()
	}
}

func (s *Scheduler) pushLocked(t *Task) {
	s.shared.push(t)
	s.glen.Store(int32(s.shared.n))
}

func (s *Scheduler) popLocked() *Task {
	t := s.shared.pop()
	s.glen.Store(int32(s.shared.n))
	return t
}

// requeue puts a task whose quantum is over behind the others. The caller runs on w.
func (s *Scheduler) requeue(t *Task, w *worker) {
	if d := w.detached.Load(); d != nil {
		t.readyAt = stampOf(w.last)
		if s.divert(t, d.flow) {
			w.requeued = t
			return
		}
	}
	k := w.tok.Load()
	if k == nil || s.glen.Load() > 0 || s.slowFlow(t) != nil {
		s.push(t)
		return
	}
	pausepoint.Here("sched: quantum over, task in no queue")
	t.readyAt = stampOf(s.now.Load())
	k.push(t)
	if w.tok.Load() != k {
		s.flush(k)
	}
}

// popShared takes from the shared queue.
func (s *Scheduler) popShared() *Task {
	if s.glen.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	t := s.popLocked()
	s.mu.Unlock()
	return t
}

// hasWork reports whether anything waits for a token.
func (s *Scheduler) hasWork() bool {
	if s.glen.Load() > 0 {
		return true
	}
	for _, k := range s.tokens() {
		if k.hasWork() {
			return true
		}
	}
	return false
}

// wanted reports whether there is something that a worker with an empty token would take.
func (s *Scheduler) wanted() bool {
	if s.glen.Load() > 0 {
		return true
	}
	for _, k := range s.tokens() {
		if k.stealable() {
			return true
		}
	}
	return false
}

// wakeOne gives an idle token to a worker, if there is one.
func (s *Scheduler) wakeOne() {
	s.mu.Lock()
	k := s.idle.pop()
	if k == nil {
		s.mu.Unlock()
		return
	}
	s.giveLocked(k)
}

// giveLocked hands a token that nobody holds to a worker. It is called with mu held and returns without it.
func (s *Scheduler) giveLocked(k *token) {
	k.flagged.Store(false)
	k.shares.Store(true) // until its worker knows better
	w, spare := s.workerLocked()
	w.hold(k)
	s.live++
	s.mu.Unlock()
	w.start(spare)
	s.tokenTaken()
}

// workerLocked returns a spare or new worker, which does not count in live. The caller must start it.
func (s *Scheduler) workerLocked() (w *worker, spare bool) {
	n := len(s.spare)
	if n == 0 {
		w = &worker{s: s, wake: make(chan struct{}, 1)}
		w.startClock()
		return w, false
	}
	w = s.spare[n-1]
	s.spare[n-1] = nil
	s.spare = s.spare[:n-1]
	s.live--
	return w, true
}

// release takes back a token that its holder has given up (its tok field is nil already).
func (s *Scheduler) release(k *token) {
	if g := k.guest.Load(); g == nil {
		k.holder.Store(nil)
	} else if g != k.lender { // that one is likely to be the next, too
		k.holder.Store(nil)
		k.guest.Store(nil)
	}
	if k.hasWork() { // a guest runs little of what is queued; nobody else would look there
		s.mu.Lock()
		s.flushLocked(k)
		s.mu.Unlock()
	}
	if s.isClosed() && k.lender != nil { // Close may have been here. A later one waits for the token
		go k.takeLender().Close()
	}
	s.idle.push(k)
	if s.wanted() { // who pushed before the token was idle woke nobody
		s.wakeOne()
	}
}

// flush lets any worker have what is queued at a token. Whoever queues a task there calls it if the token was taken from him
// meanwhile: its next holder may have looked at the queue before, and given the token back, and then nobody would look again.
func (s *Scheduler) flush(k *token) {
	s.mu.Lock()
	s.flushLocked(k)
	s.mu.Unlock()
	s.wakeForShared()
}

// flushLocked moves what is queued at a token to the shared queue.
func (s *Scheduler) flushLocked(k *token) {
	if t := k.takeSlot(); t != nil {
		t.readyAt = stampOf(s.Now())
		s.pushLocked(t)
	}
	for t := k.pop(); t != nil; t = k.pop() {
		s.pushLocked(t)
	}
}
