// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/bubble"
	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Scheduler shares its tokens among the tasks that are ready.
type Scheduler struct {
	tokens []*token
	extra  *token // for quick tasks while all tokens are in long turns, see extra.go
	turn   Turn
	start  time.Time

	virtual bool // the clock is that of testing/synctest

	idle   idleStack
	glen   atomic.Int32 // tasks in shared, for a look without the lock; written under mu
	closed atomic.Bool  // written under mu
	asleep atomic.Bool  // the monitor waits on kick, and now is stale
	taken  atomic.Bool  // a token was taken since the monitor's last tick
	late   atomic.Bool  // the node's own ticks run late: the last token is withheld
	nlong  atomic.Int32 // tokens that a long turn runs on, or that are withheld
	nquick atomic.Int32 // quick tasks in shared; written under mu
	lent   atomic.Bool  // extra is given out; written under mu

	_   apart
	now atomic.Int64 // coarse clock, see Now
	_   apart

	mu       sync.Mutex
	shared   [classes]list // ready, from outside or overflown
	picks    uint32
	withheld *token    // taken away while late
	spare    []*worker // waiting for a token

	lost atomic.Int32  // turns that go on without a token
	live int           // workers that Close waits for: all but those; guarded by mu
	done chan struct{} // closed when closed and live is 0
	once sync.Once
	kick chan struct{}
	over chan struct{} // the monitor has ended
}

// New starts a scheduler with that many tokens, from one to maxTokens. turn runs the tasks.
func New(tokens int, turn Turn) *Scheduler {
	goid.Prepare()
	s := &Scheduler{turn: turn, start: time.Now(), kick: make(chan struct{}, 1), done: make(chan struct{}), over: make(chan struct{})}
	s.virtual = bubble.Inside()
	for i := range min(max(tokens, 1), maxTokens) {
		k := &token{id: i}
		s.tokens = append(s.tokens, k)
		s.idle.push(k)
	}
	s.extra = &token{id: len(s.tokens)}
	s.idle.all = s.tokens
	s.asleep.Store(true)
	go s.monitor()
	return s
}

// Close waits until running turns have ended, ends the workers and returns. Tasks that are ready still get their turns;
// none may become ready afterwards. Turns without a token (stuck in a handler) are not waited for.
func (s *Scheduler) Close() {
	s.mu.Lock()
	s.closed.Store(true)
	spare := s.spare
	s.spare = nil
	s.endedLocked(0)
	s.mu.Unlock()
	for _, w := range spare {
		w.wake <- struct{}{}
	}
	s.kickMonitor()
	<-s.over
	<-s.done
	s.closeLenders()
}

// endedLocked notes that n workers have ended, or run on without a token.
func (s *Scheduler) endedLocked(n int) {
	s.live -= n
	if s.isClosed() && s.live == 0 {
		s.once.Do(func() { close(s.done) })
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
	if from != nil {
		if g := from.w.guest; g != nil && from == &g.co {
			if !g.accept(t) {
				s.push(t)
			}
			return
		}
		if k := from.w.tok.Load(); k != nil {
			if t.class != long && (k != s.extra || t.class.isQuick()) {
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
				if t == nil {
					return
				}
				pausepoint.Here("sched: slot taken, the task that was there in no queue")
				k.push(t)
				if from.w.tok.Load() != k {
					s.flush(k)
				} else if k.shares.Load() && s.idle.len() > 0 {
					s.wakeOne()
				}
				return
			}
		}
	}
	s.push(t)
}

// ReadyBehind is Ready for a task that need not be next: if others wait at the caller's worker, it goes behind them.
func (s *Scheduler) ReadyBehind(t *Task, from *Coro) {
	if from != nil && t.class != long {
		if k := from.w.tok.Load(); k != nil && k.qlen.Load() > 0 {
			pausepoint.Here("sched: queue chosen, task not in it")
			k.push(t)
			if from.w.tok.Load() != k {
				s.flush(k)
			} else if k.shares.Load() && s.idle.len() > 0 {
				s.wakeOne()
			}
			return
		}
	}
	s.Ready(t, from)
}

// push queues a task for any worker and sees to it that one is awake.
func (s *Scheduler) push(t *Task) {
	s.mu.Lock()
	s.pushLocked(t)
	s.mu.Unlock()
	s.wakeForShared()
}

// wakeForShared sees to it that somebody comes for what has just been put into the shared queues.
func (s *Scheduler) wakeForShared() {
	if s.idle.len() > 0 {
		s.wakeOne()
		return
	}
	s.helpQuick()
}

func (s *Scheduler) pushLocked(t *Task) {
	s.shared[t.class].push(t)
	s.countLocked()
}

// countLocked brings the counters of what is in shared up to date.
func (s *Scheduler) countLocked() {
	n := 0
	for i := range s.shared {
		n += s.shared[i].n
	}
	s.glen.Store(int32(n))
	if n := int32(s.shared[quick].n + s.shared[lapsed].n); s.nquick.Load() != n {
		s.nquick.Store(n)
	}
}

// requeue puts a task whose quantum is over behind the others. The caller runs on w.
func (s *Scheduler) requeue(t *Task, w *worker) {
	k := w.tok.Load()
	if k == nil || t.class == long || s.glen.Load() > 0 || k == s.extra && !t.class.isQuick() {
		s.push(t)
		return
	}
	pausepoint.Here("sched: quantum over, task in no queue")
	k.push(t)
	if w.tok.Load() != k {
		s.flush(k)
	}
}

// popShared takes from the shared queues.
func (s *Scheduler) popShared() *Task {
	if s.glen.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	s.picks++
	var t *Task
	for _, c := range order(s.picks) {
		if t = s.shared[c].pop(); t != nil {
			break
		}
	}
	if t != nil {
		s.countLocked()
	}
	s.mu.Unlock()
	return t
}

// hasWork reports whether anything waits for a token.
func (s *Scheduler) hasWork() bool {
	if s.glen.Load() > 0 {
		return true
	}
	for _, k := range s.tokens {
		if k.hasWork() {
			return true
		}
	}
	return s.extra.hasWork()
}

// wanted reports whether there is something that a worker with an empty token would take.
func (s *Scheduler) wanted() bool {
	if s.glen.Load() > 0 {
		return true
	}
	for _, k := range s.tokens {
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
	if n := len(s.spare); n > 0 {
		w := s.spare[n-1]
		s.spare = s.spare[:n-1]
		w.hold(k)
		s.mu.Unlock()
		w.wake <- struct{}{}
	} else {
		w := &worker{s: s, wake: make(chan struct{}, 1)}
		w.startClock()
		w.hold(k)
		s.live++
		s.mu.Unlock()
		go w.main()
	}
	s.tokenTaken()
}

// withholds reports whether the token is the one that goes to nobody while ticks run late.
func (s *Scheduler) withholds(k *token) bool {
	return s.late.Load() && k.id > 0 && k.id == len(s.tokens)-1
}

// release takes back a token that its holder has given up (its tok field is nil already).
func (s *Scheduler) release(k *token) {
	if k == s.extra {
		s.releaseExtra()
		return
	}
	if k.long.Load() {
		s.setLong(k, false)
	}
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
	if !s.withholds(k) || !s.withhold(k) {
		if s.isClosed() && k.lender != nil { // Close may have been here. A later one waits for the token
			go k.takeLender().Close()
		}
		s.idle.push(k)
	}
	if s.wanted() { // who pushed before the token was idle woke nobody
		s.wakeOne()
	}
}

// withhold keeps a token from everybody until ticks are on time again. False: they are.
func (s *Scheduler) withhold(k *token) bool {
	s.mu.Lock()
	if !s.withholds(k) {
		s.mu.Unlock()
		return false
	}
	s.withheld = k
	s.mu.Unlock()
	s.setLong(k, true)
	return true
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
		s.pushLocked(t)
	}
	for t := k.pop(); t != nil; t = k.pop() {
		s.pushLocked(t)
	}
}
