// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"iter"
	"runtime"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

const (
	slotTurns   = 32      // the slot is passed over every so many picks, so that two chatting tasks cannot keep a worker
	longTurn    = 1e6     // ns: a turn that lasts this long ends, and makes its flow slow
	slowMessage = 4_000   // ns: where messages take longer than this, the clock is read after each
	divertRun   = 256     // tasks that a worker diverts before it lets other goroutines run
	maxUnread   = 64      // messages between two readings, where they take less
	shareAfter  = 100_000 // ns that short tasks wait in a worker's queue before another worker is woken for them
	yieldEvery  = 200_000 // ns after which a worker lets other goroutines run
	maxRest     = 10e6    // ns: a worker that has waited for other goroutines runs as long itself, up to this
	maxIdleCoro = 32      // coroutines a worker keeps for later
	maxSpare    = 64      // workers kept without a token
)

// worker is a goroutine that runs turns while it holds a token, or the detached turns of one flow.
type worker struct {
	_ apart
	runner
	s       *Scheduler
	guest   *Guest // nil for a worker proper
	wake    chan struct{}
	task    *Task   // whose detached turn is to start; written with detached
	resume  *Coro   // go on with this one next; own goroutine and its coroutines only
	idle    []*Coro // likewise
	picks   uint32
	yielded int64 // when other goroutines were last let run, plus the time that they took
	yield   bool  // it is time to do so again
	begun   int64 // when the running turn began
	last    int64 // when the clock was read last
	every   int   // messages from one reading to the next
	left    int   // of them
	pops    int   // from the token's queue
	mark    int   // pops when all that was in the queue at markAt has been taken
	markAt  int64

	requeued   *Task // what its detached turn has queued again
	extraUntil int64 // when it lets other goroutines run, if its flow is beyond its limit

	_ apart
}

func (w *worker) hold(k *token) {
	w.holding = true
	w.tok.Store(k)
	k.worker.Store(true)
	if k.guest.Load() != w.guest {
		k.guest.Store(w.guest)
	}
	k.holder.Store(&w.runner)
}

// assignLocked gives the worker a detached turn of t to run.
func (w *worker) assignLocked(t *Task, f *flow, d *detachedTurn) {
	w.holding = true
	w.task = t
	d.runner = &w.runner
	f.addLocked(d)
}

// start runs a worker that workerLocked has returned.
func (w *worker) start(spare bool) {
	if spare {
		w.wake <- struct{}{}
		return
	}
	go w.main()
}

// why a coroutine came back to its worker.
const (
	whyParked   = iota // its turn waits; commit decides whether it really does
	whyHandover        // it found a parked turn to go on with: w.resume
	whyNothing         // nothing to do, or no token
	whyEnded           // its goroutine ends, see gone
	whyWoke            // it stands in for a locked turn, see parkLocked
)

// Coro is a coroutine on which turns run.
type Coro struct {
	_      apart
	w      *worker     // who runs it now; set by the worker before each switch
	g      uintptr     // its goroutine
	Thread goid.Thread // of that goroutine
	task   *Task       // whose turn it runs; own goroutine only
	why    int
	ticked bool // this turn has lasted long; own goroutine only
	commit Parker
	next   func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool

	flipped, stopped bool // next and yield have changed sides, see enter; and it is to end

	// Throttled says that the turn parks because it produces faster than another task consumes. Turn only.
	Throttled bool

	// Label is free for the owner of the tasks: what the coroutine's goroutine is labelled with. Turn only.
	Label any
	_     apart
}

// Parker is what a parked turn waits for.
type Parker interface {
	// CommitPark is called once the turn has been suspended, when others may make its task ready. False: what it waits for
	// has happened, go on at once. True: somebody calls Ready for the task.
	CommitPark() bool
}

// Mine reports whether the caller is the very goroutine that runs this coroutine. Where goroutines cannot be told apart
// it is false.
func (c *Coro) Mine() bool { return c.g == goid.ID() }

// Runs reports whether the coroutine is in a turn of t. Only if Mine.
func (c *Coro) Runs(t *Task) bool { return c.task == t }

// Park suspends the turn that runs on c until its task is made ready, and lets the worker do other things. Only if Mine.
func (c *Coro) Park(p Parker) {
	if c.Thread.Locked() {
		c.parkLocked(p)
		return
	}
	t := c.task
	t.parked = c
	c.commit = p
	c.why = whyParked
	c.w.g = 0
	if c.plain() {
		c.yield(struct{}{})
		if c.w.guest != nil {
			c.entered()
		}
	} else {
		c.back()
	}
	c.task = t
	c.w.flow, c.w.g = t.flow, c.g
	c.w.begun = c.w.last
	c.w.s.AwaitResume()
}

// Progress tells the monitor that a long batch is not one long handler, and reports whether the turn has lasted long
// enough: a tick has passed, or a millisecond, so that others should get theirs. To be called after every message.
func (c *Coro) Progress() (enough bool) {
	w := c.w
	if k := w.tok.Load(); k != nil && k.flagged.Load() {
		k.flagged.Store(false)
		w.left = 0 // a tick has passed: for how long has it really run?
	}
	if w.left--; w.left <= 0 {
		w.readClock()
		if w.last-w.begun > longTurn {
			c.ticked = true
		}
		if g := w.guest; g != nil && g.lends && g.overstays(w.last) {
			return true
		}
	}
	return c.ticked
}

// Continues reports whether the turn may go on after [SetKey]. If not, it should end and ask for another, so that it waits
// with the turns of its new key, and counts as one of them.
func (c *Coro) Continues() bool { return c.task.flow == c.w.flow || c.changeFlow() }

func (c *Coro) changeFlow() bool {
	w := c.w
	if w.tok.Load() == nil || w.s.slowFlow(c.task) != nil {
		return false
	}
	w.flow = c.task.flow
	return true
}

// Lost reports that the monitor has taken the turn's token: it should end soon.
func (c *Coro) Lost() bool { return c.w.tok.Load() == nil && !c.w.startedDetached() }

func (w *worker) startedDetached() bool {
	d := w.detached.Load()
	return d != nil && !d.taken
}

// Settle records how the turn went, and reports whether the task's turns run long. Turn calls it while its task cannot be
// made ready yet.
func (c *Coro) Settle() (long bool) {
	w, lasted := c.w, c.ticked
	c.ticked = false
	if w.tok.Load() == nil {
		return w.s.settleDetached(c.task, &w.runner)
	}
	if lasted {
		w.s.noteLasted(w.flow, time.Duration(w.last-w.begun))
	}
	return c.task.ended(lasted, false)
}

// readClock is called when it is time to look at the clock again: after each message where they take long, after many
// where they are short, so that the reading costs little. The monitor would tell too that a turn is long, but where all
// processors compute it is itself late.
func (w *worker) readClock() {
	now := w.s.refresh()
	each := (now - w.last) / int64(w.every)
	w.last = now
	switch {
	case each > slowMessage:
		w.every = 1
		w.share(true)
	case w.every < maxUnread:
		w.every *= 2
	}
	w.left = w.every
	if d := now - w.yielded; d > yieldEvery && (d > 5*yieldEvery || w.s.idle.len() == 0) {
		w.yield = true // less often where a processor is free: Gosched wakes it, and it may take this goroutine
	}
}

// startClock begins anew after a pause that is not to be counted.
func (w *worker) startClock() {
	w.last = w.s.refresh()
	w.yield = false
	w.yielded = w.last
	w.every, w.left = 1, 1
	w.mark, w.markAt = w.pops, w.last
}

// popped is called for each task taken from the token's queue, or nil if that was empty: it measures how long tasks wait
// there. While they wait for less than it takes to wake a worker, they stay: another processor would spend more on
// fetching what they share than it could help.
func (w *worker) popped(k *token, t *Task) {
	if t == nil {
		w.mark, w.markAt = w.pops, w.last
		return
	}
	if w.pops++; w.pops >= w.mark {
		w.share(w.every < maxUnread/2 || w.last-w.markAt > shareAfter)
		w.mark, w.markAt = w.pops+int(k.qlen.Load()), w.last
	} else if w.last-w.markAt > shareAfter {
		w.share(true)
	}
}

// share says whether others may have tasks from the queue, and wakes one for them.
func (w *worker) share(yes bool) {
	k := w.tok.Load()
	if k == nil {
		return
	}
	if k.shares.Load() != yes {
		k.shares.Store(yes)
	}
	if yes && k.qlen.Load() > 0 && w.s.idle.len() > 0 {
		w.s.wakeOne()
	}
}

func (w *worker) coro() *Coro {
	if n := len(w.idle); n > 0 {
		c := w.idle[n-1]
		w.idle = w.idle[:n-1]
		return c
	}
	c := &Coro{}
	c.next, c.stop = iter.Pull(c.body)
	return c
}

func (w *worker) keep(c *Coro) {
	if len(w.idle) < maxIdleCoro {
		w.idle = append(w.idle, c)
		return
	}
	c.end()
}

// main is the worker's goroutine. It never runs a turn itself, its coroutines do.
func (w *worker) main() {
	ended := false
	defer func() {
		if !ended { // a handler called runtime.Goexit, and iter.Pull passed it on: go on in a new goroutine
			go w.main()
			return
		}
		w.s.mu.Lock()
		w.s.endedLocked()
		w.s.mu.Unlock()
	}()
	for {
		if w.tok.Load() == nil && w.resume == nil && !w.nextDetached() {
			if !w.wait() {
				break
			}
			w.startClock()
			w.extraUntil = w.last + longTurn
			continue
		}
		c := w.resume
		w.resume = nil
		if c == nil {
			c = w.coro()
		}
		c.w = w
		if !c.flipped {
			c.next() // as enter does, see plain
		} else {
			c.enter()
		}
		w.came(c)
	}
	for _, c := range w.idle {
		c.end()
	}
	ended = true
}

// nextDetached is called between turns by a worker without a token. It finishes the detached turn that the worker has run,
// and prepares the next one. It returns false if there is none.
func (w *worker) nextDetached() bool {
	s := w.s
	if !w.holding {
		return false
	}
	w.g = 0
	if w.task == nil && !w.takeNext() {
		return false
	}
	s.begin(w.detached.Load())
	w.startClock()
	if t := w.task; t.parked != nil {
		w.task = nil
		w.resume, t.parked = t.parked, nil
	}
	return true
}

// takeNext finishes the worker's detached turn, and takes the next task of its flow if that may start.
func (w *worker) takeNext() bool {
	s := w.s
	s.mu.Lock()
	d := w.detached.Load()
	f := d.flow
	short := s.accountLocked(d) <= longTurn
	yields, workers := w.owesYieldLocked(f, short), len(f.turns)
	// Another task stays in the queue meanwhile, where any worker can take it. Its own task waits with it, as a
	// goroutine would, and does not need a second worker.
	if yields && f.queue.head != w.requeued {
		s.mu.Unlock()
		w.yieldAmong(workers)
		yields = false
		s.mu.Lock()
	}
	w.requeued = nil
	w.removeLocked()
	// A short turn passes its place on, whatever the limit: a new worker might wait long for a CPU.
	mayStart := short && f.queue.n > 0 || s.mayStartLocked(f)
	if !mayStart || f.queue.head.plain || f.score.Load() == 0 {
		s.live++
		s.dispatchLocked(f)
		return false
	}
	w.assignLocked(f.popLocked(), f, &detachedTurn{created: s.Now()})
	s.dispatchLocked(f)
	if yields {
		w.yieldAmong(workers)
	}
	return true
}

// yieldAmong lets other goroutines run. Afterwards the flow's workers together may run as long as it has waited.
func (w *worker) yieldAmong(workers int) {
	began := w.s.refresh()
	runtime.Gosched()
	now := w.s.refresh()
	w.extraUntil = now + max((now-began)/int64(workers), longTurn)
}

// owesYieldLocked reports whether the worker must let other goroutines run before its next turn of f. The last turn may
// have woken some, such as the writer of a connection.
func (w *worker) owesYieldLocked(f *flow, short bool) bool {
	switch {
	case f.queue.n == 0, !short && len(f.turns) > f.limit+f.extra:
		return false // it has no next turn
	case f.expensive.Load() && !short: // one stall can make a cheap flow look expensive
		return true
	}
	// Extra workers would otherwise each use a whole time slice, however cheap their turns are.
	return len(f.turns) > f.limit && w.s.Now() > w.extraUntil
}

// came sees to a coroutine that has come back.
func (w *worker) came(c *Coro) {
	switch c.why {
	case whyParked:
		if t := c.task; !c.commit.CommitPark() {
			t.parked = nil // or its next turn would be taken for the rest of this one
			w.resume = c
		} // else it may already run elsewhere: do not touch it
	case whyHandover:
		w.keep(c)
	case whyNothing:
		w.keep(c)
		if k := w.tok.Load(); k != nil && w.tok.CompareAndSwap(k, nil) {
			w.holding = false
			w.s.release(k)
		}
	}
}

// wait keeps the worker as a spare until it is given a token or a detached turn; false: it should end.
func (w *worker) wait() bool {
	s := w.s
	s.mu.Lock()
	if s.isClosed() || len(s.spare) >= maxSpare {
		s.mu.Unlock()
		return false // a parked coroutine lives on without it
	}
	s.spare = append(s.spare, w)
	s.mu.Unlock()
	<-w.wake
	return w.holding
}

// noteLoss ends the detached turn of a guest whose token the monitor has taken.
func (w *worker) noteLoss() {
	if !w.holding || w.tok.Load() != nil {
		return
	}
	s := w.s
	s.mu.Lock()
	s.live++
	s.dispatchLocked(s.finishLocked(&w.runner))
}

// body is a coroutine's life: take a task, run its turn.
func (c *Coro) body(yield func(struct{}) bool) {
	c.g, c.Thread = goid.ID(), goid.OwnThread()
	c.yield = yield
	returned := false
	defer func() { c.gone(returned) }()
	c.entered()
	for {
		t := c.w.find(c)
		if t == nil {
			c.w.g = 0
			goOn := false
			if g := c.w.guest; g != nil && g.lends { // as back does, see plain
				g.comesHome()
			}
			if !c.flipped {
				goOn = c.yield(struct{}{})
			} else {
				goOn = c.yieldFlipped()
			}
			if goOn && c.w.guest != nil {
				c.entered()
			}
			if !goOn {
				returned = true
				return
			}
			continue
		}
		c.task = t
		c.w.flow, c.w.g = t.flow, c.g
		again := c.w.s.turn(t, c)
		if c.Thread.Locked() {
			DiscardThread()
		}
		c.task = nil
		if again {
			c.w.s.requeue(t, c.w)
		}
	}
}

// find gives the next task to run on c, or nil with c.why set.
func (w *worker) find(c *Coro) *Task {
	s := w.s
	k := w.tok.Load()
	if k == nil {
		t := w.task
		w.task = nil
		w.begun = w.last
		c.why = whyNothing
		return t
	}
	w.picks++
	// A guest goes back to wait for more at once. A worker that has nothing to do must not keep its token in Go's queue.
	if w.yield && w.guest == nil && (k.hasWork() || s.glen.Load() > 0) && w.last >= s.restAt.Load() {
		w.rest()
		if w.tok.Load() != k { // see replaceResting
			c.why = whyNothing
			return nil
		}
	}
	w.begun = w.last
	if k.flagged.Load() { // after the others have run: the monitor among them
		k.flagged.Store(false)
	}
	var t *Task
	if w.guest == nil {
		if t = w.pick(k); w.tok.Load() != k { // it may have queued something there
			s.flush(k)
		}
	} else if w.guest.lends {
		t = w.guest.next(k)
	} else if w.picks <= maxGuestTurns {
		t = k.takeSlot()
	}
	if t == nil {
		c.why = whyNothing
		return nil
	}
	if t.parked == nil && !t.brief { // this may take long
		w.share(true)
	}
	if t.plain {
		c.why = whyNothing
		if w.tok.CompareAndSwap(k, nil) {
			w.holding = false
			plainOf(t).grant(k)
		} else {
			s.push(t) // the monitor took the token meanwhile
		}
		return nil
	}
	if t.parked != nil {
		w.resume, t.parked = t.parked, nil
		c.why = whyHandover
		return nil
	}
	return t
}

// rest lets other goroutines run.
func (w *worker) rest() {
	w.yield = false
	w.g = 0
	began := w.last
	runtime.Gosched()
	w.last = w.s.refresh()
	// Without this, goroutines that compute would leave short turns a fiftieth of the CPU.
	w.yielded = w.last + min(w.last-began, maxRest)
}

// pick takes the task to run next. It diverts tasks whose flows have become slow since they were queued.
func (w *worker) pick(k *token) *Task {
	for diverted := 1; ; diverted++ {
		t := w.pop(k)
		if t == nil || w.s.slowFlow(t) == nil {
			return t
		}
		w.g = 0
		if !w.s.divert(t, nil) {
			return t
		}
		if diverted%divertRun == 0 { // the first detached turns may show that the flow is not slow after all
			w.rest()
		}
	}
}

// pop takes the next task from the slot or a queue.
func (w *worker) pop(k *token) *Task {
	s := w.s
	t := k.takeSlot()
	if t != nil {
		t.readyAt = stampOf(w.last) // it may still go to a queue
	}
	if t != nil && w.picks%slotTurns == 0 {
		k.push(t)
		t = s.popShared()
	}
	if t == nil {
		t = k.pop()
		w.popped(k, t)
	}
	if t == nil {
		t = s.popShared()
	}
	tokens := s.tokens()
	for i := 1; t == nil && i < len(tokens); i++ {
		if other := tokens[(k.id+i)%len(tokens)]; other.stealable() {
			t = other.steal(k)
		}
	}
	return t
}
