// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/sched"
)

// exits monitors processes for a handler that waits until they have exited. No Down is sent: a server cannot pick one
// from its mailbox. Only the turn of that server may call its exported methods.
type exits struct {
	self *Self

	mu     sync.Mutex
	each   []awaitedExit
	left   int     // of each, those without a reason
	waiter *waiter // of Wait, or nil
}

type awaitedExit struct {
	of      *exits
	monitor Reference
	reason  error // nil until the process has exited
}

// MonitorExits monitors processes for the handler that calls it, which must close the result.
func (internals) MonitorExits(p *Self, pids []PID) *exits {
	e := &exits{self: p, each: make([]awaitedExit, len(pids)), left: len(pids)}
	for i, pid := range pids {
		e.each[i].of = e
		e.each[i].monitor = p.monitor(watch{pid: pid, awaited: &e.each[i]})
	}
	return e
}

func (x *awaitedExit) happened(reason error, co *sched.Coro) {
	e := x.of
	e.mu.Lock()
	x.reason = reason
	e.left--
	w, last := e.waiter, e.left == 0
	e.mu.Unlock()
	if last && w != nil {
		w.wake(co)
	}
}

// SendExit is [SendExit], for a handler that calls Wait next.
func (e *exits) SendExit(to PID, reason error) error {
	return sendExit(e.self, callerOf(e.self).co, to, reason)
}

// Reason returns the exit reason of the process at an index, or nil if it has not exited.
func (e *exits) Reason(i int) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.each[i].reason
}

// Wait waits until all processes have exited, at most for d. An exit signal does not interrupt it, because the server
// then still has to stop its children. Its only error is ErrKilled.
func (e *exits) Wait(d time.Duration) (all bool, err error) {
	p := e.self
	from := callerOf(p)
	w := newWaiter(from)
	e.mu.Lock()
	e.waiter, all = w, e.left == 0
	e.mu.Unlock()

	p.mu.Lock()
	waits := !all && !p.killed
	if waits {
		p.waiting = untilKilled{p, w}
	}
	p.mu.Unlock()
	if waits {
		timer := time.AfterFunc(d, func() { w.wake(nil) })
		w.wait(from)
		timer.Stop()
	}

	p.mu.Lock()
	p.waiting = nil
	if p.killed {
		err = ErrKilled
	}
	p.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.left == 0, err
}

// untilKilled is a wait that only a kill interrupts.
type untilKilled struct {
	p *Self
	w *waiter
}

func (u untilKilled) interrupt(error) {
	if u.p.killed {
		u.w.wake(nil)
	}
}

// Close removes the monitors of the processes that have not exited.
func (e *exits) Close() {
	for i := range e.each {
		if e.Reason(i) == nil {
			e.self.Demonitor(e.each[i].monitor)
		}
	}
}
