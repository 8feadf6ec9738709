// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/goid"
)

// Plain lets an ordinary goroutine take part: it has a turn, on a token or detached, while it runs its own code, and ends
// it before it waits. Its methods, but for Wake, are for that one goroutine. To wait for something, it calls Release, then
// lets it be known that it waits, then receives from Woken once and calls Resumed; who ends the wait calls Wake once. So it
// wakes with the right to run, and one channel does for both. The zero Plain must be given to Init.
type Plain struct {
	task Task // first, so that it leads back to the Plain
	runner
	s     *Scheduler
	woken chan struct{} // one slot: filled when its turn begins
	guest *Guest        // on whose goroutine it runs, nil if that is its own; the goroutine's

	since int64 // when it was granted a token for which it had waited, else 0
	long  bool  // see Long
}

// Init readies p; the goroutine calls Acquire before it starts and Release when it ends.
func (s *Scheduler) Init(p *Plain, key Key) {
	p.s, p.woken = s, make(chan struct{}, 1)
	p.task.plain = true
	SetKey(&p.task, key)
}

// Acquire waits for a turn, in line with all other tasks. It does nothing if the goroutine has one.
func (p *Plain) Acquire() {
	if p.g == 0 {
		p.g = goid.ID()
	}
	if p.holding || p.takeIdle() {
		p.s.AwaitResume()
		return
	}
	p.s.push(&p.task)
	<-p.woken
	p.Resumed()
}

// ChangeKey sets the key of the goroutine's turns. It reports whether those start detached: the goroutine should then
// end its turn, and wait for another.
func (p *Plain) ChangeKey(key Key) (slow bool) {
	SetKey(&p.task, key)
	p.flow = p.task.flow
	return p.s.slowFlow(&p.task) != nil
}

// Long reports whether the goroutine's turns run long.
func (p *Plain) Long() bool { return p.long }

// Woken is where a goroutine that has called Release waits for Wake.
func (p *Plain) Woken() <-chan struct{} { return p.woken }

// Resumed must be called after a receive from Woken.
func (p *Plain) Resumed() {
	if d := p.detached.Load(); d != nil && d.starting.Load() {
		p.s.begin(d)
	}
	p.s.AwaitResume()
}

// Wake gets a turn for the goroutine, at once or in line, and wakes it with that. From anywhere, once for each wait.
func (p *Plain) Wake() {
	if p.takeIdle() {
		p.woken <- struct{}{}
		return
	}
	p.s.push(&p.task)
}

// takeIdle takes a token that nobody holds, if there is one and the flow is not slow.
func (p *Plain) takeIdle() bool {
	s := p.s
	if s.slowFlow(&p.task) != nil {
		return false
	}
	k := s.idle.pop()
	if k == nil {
		return false
	}
	p.since = 0
	p.hold(k)
	s.tokenTaken()
	return true
}

// TakeOn takes an idle token on the goroutine of a guest, between its Begin and End; false if there is none.
func (p *Plain) TakeOn(g *Guest) bool {
	p.guest, p.g = g, goid.ID()
	if p.takeIdle() {
		return true
	}
	p.guest, p.g = nil, 0
	return false
}

// Leave makes the goroutine the Plain's own: somebody else does the guest's duty from now on.
func (p *Plain) Leave() {
	if g := p.guest; g != nil {
		p.guest = nil
		g.Dismiss()
	}
}

// Release ends the turn; the goroutine may then block.
func (p *Plain) Release() {
	if !p.holding {
		return // it came without a token from Lend
	}
	s := p.s
	k := p.tok.Load()
	lasted := k != nil && k.flagged.Load() && p.since != 0 && s.refresh()-p.since > longTurn
	if k == nil || !p.tok.CompareAndSwap(k, nil) {
		p.long = s.settleDetached(&p.task, &p.runner)
		s.finish(&p.runner)
		return
	}
	p.holding = false
	if lasted { // where many wait, the monitor is itself late
		s.noteLasted(p.flow, time.Duration(s.Now()-p.since))
	}
	p.long = p.task.ended(lasted, false)
	if !k.hasWork() && s.glen.Load() == 0 {
		s.release(k)
		return
	}
	s.mu.Lock()
	k.holder.Store(nil)
	next := s.shared.head
	if k.hasWork() || next == nil || !next.plain || s.slowFlow(next) != nil {
		s.giveLocked(k)
		return
	}
	s.popLocked() // a worker would only pass the token on
	s.mu.Unlock()
	plainOf(next).grant(k)
}

// Yield ends the turn and waits for another, if the goroutine is detached, or has had its token for a tick while somebody
// waits. It costs two loads otherwise.
func (p *Plain) Yield() {
	if k := p.tok.Load(); k != nil {
		if !k.flagged.Load() {
			return
		}
		if !p.s.wanted() {
			k.flagged.Store(false)
			return
		}
	}
	p.Release()
	p.Acquire()
}

func (p *Plain) hold(k *token) {
	if k.flagged.Load() { // a load costs nothing beside a store
		k.flagged.Store(false)
	}
	p.holding = true
	p.flow = p.task.flow
	if k.worker.Load() {
		k.worker.Store(false)
	}
	if k.guest.Load() != p.guest {
		k.guest.Store(p.guest)
	}
	k.holder.Store(&p.runner)
	p.tok.Store(k) // last: from here on the monitor may give the token to another
}

// plainOf finds the Plain that a task belongs to.
func plainOf(t *Task) *Plain { return (*Plain)(unsafe.Pointer(t)) }

// grant is called by who found the request; he gives his own token.
func (p *Plain) grant(k *token) {
	p.hold(k)
	p.since = p.s.refresh()
	p.woken <- struct{}{}
}
