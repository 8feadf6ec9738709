// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// overstay is for how long, in ns, one who has lent himself runs on with what others have sent to the task, after
// his own wait is over. It is worth that to wake nobody for a few short messages.
const overstay = 50_000

// timedEvery is how many lent turns of quick tasks share one reading of the clock after their first message. A turn
// that lasts is timed all the same, since the monitor flags it. The reading is for a monitor that gets no processor.
const timedEvery = 16

// Waiting is what a goroutine waits for while it lends itself.
type Waiting interface{ Over() bool }

// Lend runs the turn of a task, which is to be made ready, on the caller's goroutine, for that has to wait for the
// task anyhow: so nobody has to wake up. True: the task has had its turn, or is in it; in either case somebody sees
// to what it does next. False: nothing was done, as no token is idle, others wait for one, or the task's flow is
// slow.
//
// It returns early when a turn lasts: after two ticks of the monitor, or at Recall, another goroutine takes the
// caller's place.
//
// p is the caller's Plain, or nil. The turn gets its token, and it may come back without one.
//
// Lend switches to the coroutine itself, and should be called from close to the user's code: see Coro.plain.
func (s *Scheduler) Lend(t *Task, until Waiting, p *Plain) bool {
	if p != nil {
		s = p.s // the task may be of another node of this program
	}
	if s.glen.Load() > 0 || s.slowFlow(t) != nil || !goid.Tested || goid.Locked() {
		return false
	}
	var g *Guest
	var k *token
	if p != nil {
		g, k = p.lendToken()
	} else {
		g, k = s.lendIdleToken()
	}
	if g == nil {
		return false
	}
	w, now := &g.w, s.Now()
	w.last = now + int64(tick) // it may be a tick behind, and a short turn must not be taken for a long one
	w.every, w.left = 1, 1
	if t.brief && g.round%timedEvery != 0 {
		w.left, g.over = 2, now
	}
	g.task, g.until = t, until
	pausepoint.Here("sched: goroutine lent, turn not begun")
	for w.tok.Load() != nil || w.resume != nil || g.task != nil { // t, and what it wakes while the wait lasts
		c := w.resume
		w.resume = nil
		if c == nil {
			c = w.coro()
		}
		c.w, g.on = w, c
		if !c.flipped {
			c.next() // as enter does
		} else {
			c.enter()
		}
		if g.state.Load() != g.in(onDuty) { // another goroutine is the worker now
			g.state.Store(g.in(replaced))
			close(g.free)
			return true
		}
		if c.why == whyNothing {
			w.keep(c)
			g.drop()
			break
		}
		if c.why == whyEnded {
			go c.enter() // its goroutine ends there
		} else {
			w.came(c)
		}
	}
	g.giveUp(k, p)
	return true
}

// lendIdleToken gives an idle token to its lender; nil if there is none.
func (s *Scheduler) lendIdleToken() (*Guest, *token) {
	if s.isClosed() {
		return nil, nil
	}
	k := s.idle.pop()
	if k == nil {
		return nil, nil
	}
	s.tokenTaken()
	if s.isClosed() { // the monitor may have ended, and nobody would recall the caller
		s.release(k)
		return nil, nil
	}
	return s.lender(k), k
}

// lendToken gives the Plain's token to its lender; nil if it has none to lend.
func (p *Plain) lendToken() (*Guest, *token) {
	k := p.tok.Load()
	if k == nil || p.guest != nil {
		return nil, nil
	}
	if !p.tok.CompareAndSwap(k, nil) {
		return nil, nil // the monitor has it; Release will see to that
	}
	p.holding = false
	p.since = 0 // the calls are not one long turn
	return p.s.lender(k), k
}

// Recall lets all go on who have lent themselves and are still in a turn. It is called when a wait has ended
// otherwise than by that turn: the deadline has passed, perhaps. It costs little if there is nobody.
func (s *Scheduler) Recall() {
	for _, k := range s.tokens() {
		if g := k.guest.Load(); g != nil && g.lends {
			g.relieve()
		}
	}
}

// lender gives the token to the Guest that it has for those who lend themselves. Whoever has taken the token calls
// it.
func (s *Scheduler) lender(k *token) *Guest {
	g := k.lender
	k.lender = nil
	if g == nil {
		g = &Guest{lends: true, free: make(chan struct{})}
		g.w.s, g.w.guest = s, g
	}
	w := &g.w
	if k.flagged.Load() {
		k.flagged.Store(false)
	}
	if !k.shares.Load() {
		k.shares.Store(true) // it runs nothing of the queue
	}
	if k.worker.Load() {
		k.worker.Store(false) // Close waits for the token, not for a worker
	}
	if g.ticks.Load() != 0 {
		g.ticks.Store(0)
	}
	w.holding, w.picks = true, 0
	g.over = 0
	g.round++
	if k.guest.Load() != g {
		k.guest.Store(g)
	}
	if k.holder.Load() != &w.runner {
		k.holder.Store(&w.runner)
	}
	w.tok.Store(k) // last: from here on the monitor may give the token to another
	return g
}

// next is what to run next: at first the task that the goroutine lends itself for.
func (g *Guest) next(k *token) *Task {
	if t := g.task; t != nil {
		g.task = nil
		return t
	}
	if g.w.picks > maxGuestTurns || g.until.Over() {
		return nil
	}
	return k.takeSlot()
}

// drop leaves the task to the workers, if the token was lost before it had begun.
func (g *Guest) drop() {
	if t := g.task; t != nil {
		g.task = nil
		g.w.s.push(t)
	}
}

// giveUp returns the token to p, or to the idle ones. The Guest stays with it for the next one, unless the token is
// somebody else's by now.
func (g *Guest) giveUp(k *token, p *Plain) {
	pausepoint.Here("sched: lent turn over, token not given up")
	w, s := &g.w, g.w.s
	g.until = nil
	if !w.tok.CompareAndSwap(k, nil) {
		g.forgetLoss() // the monitor has taken it
		g.Close()
		return
	}
	w.holding = false
	k.lender = g
	if p == nil {
		s.release(k)
		return
	}
	p.hold(k)
	if k.hasWork() {
		s.flush(k)
	}
}

// forgetLoss is noteLoss for one who has lent himself, and so is none of the workers that Close waits for.
func (g *Guest) forgetLoss() {
	if w := &g.w; w.holding && w.tok.Load() == nil {
		w.s.finish(&w.runner)
	}
}

// overstays reports whether it is time to end the turn because the one who has lent himself waits for nothing any more.
func (g *Guest) overstays(now int64) bool {
	if !g.until.Over() {
		return false
	}
	if g.over == 0 {
		g.over = now
	}
	return now-g.over > overstay
}

// in puts a state together with the round.
func (g *Guest) in(state int32) int32 { return g.round<<2 | state }

// recall lets the goroutine that has lent itself go on, if it is in a turn. Most turns are over before anybody
// could take its place: so that one claims it, when he is there.
func (g *Guest) recall() {
	if now := g.state.Load(); now&3 == inTurn {
		go g.takeOver(now)
	}
}

// takeOver is the life of the goroutine that takes the place of one that has lent itself: it becomes the worker.
// It ends if that one is not in the same turn any more.
func (g *Guest) takeOver(from int32) {
	pausepoint.Here("sched: caller to be replaced, not claimed")
	if !g.state.CompareAndSwap(from, from&^3|dismissed) {
		return
	}
	pausepoint.Here("sched: caller claimed, not replaced")
	w, c := &g.w, g.on
	w.wake = make(chan struct{}, 1)
	goesOn := false
	defer func() {
		if !goesOn { // a handler called runtime.Goexit
			g.join()
			go w.main()
		}
	}()
	if !c.replace() {
		return
	}
	goesOn = true
	g.join()
	w.came(c)
	w.main()
}

// join makes the Guest's worker one of those that Close waits for.
func (g *Guest) join() {
	w, s := &g.w, g.w.s
	w.guest = nil
	s.mu.Lock()
	if k := w.tok.Load(); k != nil {
		k.worker.Store(true)
		k.guest.Store(nil)
		s.live++
	} else if !w.holding {
		s.live++
	}
	s.mu.Unlock()
	w.startClock()
	g.drop()
}

// A coroutine and the goroutine that runs it take turns by next, which the latter calls, and yield. If another
// goroutine takes the latter's place, it does so by a call of yield, as if the coroutine had come back; from then
// on the two functions have changed sides.

// enter runs the coroutine until it comes back. If its goroutine has ended by runtime.Goexit, so does the caller's.
func (c *Coro) enter() {
	if !c.flipped {
		c.next()
	} else if !c.yield(struct{}{}) {
		runtime.Goexit()
	}
}

// plain reports whether back would do nothing but yield. Who asks does that himself: a processor guesses where
// functions return to, and after a switch of coroutines it guesses wrong for each function that is left.
func (c *Coro) plain() bool { return c.w.guest == nil && !c.flipped }

// back returns to whoever runs the coroutine.
func (c *Coro) back() {
	if g := c.w.guest; g != nil && g.lends {
		g.comesHome()
	}
	var goOn bool
	if !c.flipped {
		goOn = c.yield(struct{}{})
	} else {
		goOn = c.yieldFlipped()
	}
	if goOn {
		c.entered()
	}
}

// yieldFlipped is yield where that has changed sides with next.
func (c *Coro) yieldFlipped() (goOn bool) {
	c.next()
	return !c.stopped
}

// comesHome is called before the coroutine goes back to the goroutine that has lent itself. False: another one is
// in its place.
func (g *Guest) comesHome() bool {
	if g.state.CompareAndSwap(g.in(inTurn), g.in(onDuty)) {
		return true
	}
	<-g.free // it is being replaced
	return false
}

// entered tells that the goroutine which runs the coroutine waits for it now, and can be replaced. If the monitor
// has taken the token before, it could not do that: then it is time now.
func (c *Coro) entered() {
	if g := c.w.guest; g != nil && g.lends {
		g.state.Store(g.in(inTurn))
		if g.w.tok.Load() == nil {
			g.recall()
		}
	}
}

// gone is called when the coroutine's goroutine ends. If that is by runtime.Goexit, which iter.Pull passes on,
// whoever has lent himself must not end too: he goes on first.
func (c *Coro) gone(returned bool) {
	if returned {
		return
	}
	if c.Thread.Locked() {
		DiscardThread()
	}
	if g := c.w.guest; g == nil || !g.lends || !g.comesHome() {
		return // a worker starts anew
	}
	c.why = whyEnded
	if !c.flipped {
		c.yield(struct{}{})
	} else {
		c.next()
	}
}

// end ends an idle coroutine.
func (c *Coro) end() {
	if !c.flipped {
		c.stop()
		return
	}
	c.stopped = true
	c.yield(struct{}{})
}

// replace puts the caller in the place of the goroutine that waits for the coroutine, which goes on. It returns
// when the coroutine comes back; false: it has ended.
func (c *Coro) replace() bool {
	c.flipped = !c.flipped
	if c.flipped {
		return c.yield(struct{}{})
	}
	c.next()
	return true
}

// closeLenders ends the coroutines that idle tokens keep for those who lend themselves.
func (s *Scheduler) closeLenders() {
	var idle []*token
	for k := s.idle.pop(); k != nil; k = s.idle.pop() {
		idle = append(idle, k)
	}
	for _, k := range idle {
		if g := k.takeLender(); g != nil {
			g.Close()
		}
		s.idle.push(k)
	}
	for i := 0; i < len(idle) && s.wanted(); i++ { // for those who found no token meanwhile
		s.wakeOne()
	}
}

// takeLender takes the token's lender, if it has one. Whoever has the token calls it.
func (k *token) takeLender() *Guest {
	g := k.lender
	k.lender = nil
	return g
}
