// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/banyan-go/banyan/internal/sched"
)

// handle is where messages for one process go: the process itself, or its number on another node.
type handle struct {
	pid  PID
	node *Node // the node that the handle was made on
	proc *Self // nil: on another node
	name *Atom // on another node, known by name: pid holds only the node
}

// Self is a process as its own code sees it. Inside a handler it is also the context of the turn: pass it as ctx to
// whatever blocks. It must not leave the handler (or, in a plain process, the process's goroutine): a stray goroutine
// that uses it is treated as an outside caller. For goroutines take self.Context().
type Self struct {
	sched.Task // the run queue's link; made ready exactly when scheduled turns true
	handle     // its own: proc is the process itself
	kind       *kind
	limits     *Limits

	mu sync.Mutex
	// The mailbox. Guarded by mu, but first's content belongs to the runner while firstState is firstBusy.
	first      envelope // the oldest message, if firstState is firstFull: one message needs no buffer
	firstState uint8
	scheduled  bool         // Invariant: true from being made ready to the end of a turn that found the mailbox empty
	killed     bool         // kill has begun
	ownExit    bool         // exit is the process's own doing: a goroutine of its Go
	trap       bool         // exit signals become messages
	labelled   bool         // the runner's own, here because it fills a gap: the profiler is to know the process itself, see ownLabels
	unmeasured uint8        // the runner's own, here because it fills a gap: calls before the clock is read again, see measure
	hooks      uint8        // written before the process runs: hookGate and hookUse
	batch      atomic.Int32 // messages of outer that the runner took and may not have handled yet
	dead       endFlag      // written with mu held; here because it fills a gap
	outer      *buffer      // newer than first; nil when empty
	bytes      int64        // charged for first and outer
	exit       error        // a deadly signal has arrived; the runner acts on it
	waiting    interrupter
	room       *waiter // senders that wait until outer is swapped
	ext        *relations
	stats      counters

	cur      atomic.Pointer[call]     // the call being served; written by the runner
	starting atomic.Pointer[starting] // until the constructor has returned; written by the runner

	// The runner's own: the worker in a turn, or the goroutine of a plain process.
	inner    *buffer // taken from outer, partly handled; see buffer for what others may see of a server's
	state    any     // the server's state, an S
	stopWhy  error
	own      *call  // kept for the next call that the process makes
	curGen   uint32 // of cur
	sent     uint32 // messages sent since stats were last brought up to date
	reserved int32  // chunks of the node's byte budget for bytes beyond freeBytes; guarded by mu
	stopped  bool   // the process asked to stop, for stopWhy
	ending   bool   // Terminate has been called; written with mu held, for exit signals do nothing then
	hasTurn  bool   // the handler has used Self as a context; written with mu held
	behaved  bool   // state is Behaved

	co    atomic.Pointer[sched.Coro] // on which its turns last ran; changes with the worker
	plain *plainProcess              // nil for a server
}

const (
	firstEmpty = iota
	firstFull
	firstBusy
)

// counters are always on. Guarded by the process's mu; the runner adds once a batch.
type counters struct {
	in, out, turns uint64
	active         int64 // node clock at the last turn
}

// endFlag says without a lock how far a process is with its end.
type endFlag struct{ v atomic.Uint32 }

const (
	endsLater     = iota // nobody knows when
	endsAfterTurn        // it stops before its next message, and the running handler is not told
	endsNow              // an exit signal has arrived: it acts after the running handler
	hasEnded             // declared dead
)

// Load reports whether the process has been declared dead.
func (f *endFlag) Load() bool { return f.v.Load() == hasEnded }

// leaving reports whether no further message is to be handled.
func (f *endFlag) leaving() bool { return f.v.Load() != endsLater }

// interrupter is what a process waits for inside a handler; an exit signal breaks the wait off. Called with mu held.
type interrupter interface{ interrupt(reason error) }

// PID is the process's number.
func (p *Self) PID() PID {
	p.expose(pidExposed)
	return p.pid
}

// Node is the node on which the process runs.
func (p *Self) Node() *Node { return p.node }

// String is the pid.
func (p *Self) String() string { return p.PID().String() }

// mine reports whether the caller runs on the process's own turn, and on which coroutine (nil for a plain process).
func (p *Self) mine() (co *sched.Coro, ok bool) {
	if p.plain != nil {
		return nil, p.plain.mine()
	}
	co = p.co.Load()
	return co, co != nil && co.Mine() && co.Runs(&p.Task)
}

// Stop ends the process after the current handler, with the given reason (nil is normal). Terminate is called first.
func (p *Self) Stop(reason error) {
	if _, ok := p.mine(); !ok {
		p.receiveExit(p.pid, reasonOrNormal(reason), exitStop)
		return
	}
	p.stopped, p.stopWhy = true, reason
}

// runTurn is what the node's scheduler calls: the task is the first field of its process.
func runTurn(t *sched.Task, c *sched.Coro) (again bool) {
	return (*Self)(unsafe.Pointer(t)).guardedTurn(c)
}

func (p *Self) guardedTurn(c *sched.Coro) (again bool) {
	if p.co.Load() != c {
		p.co.Store(c)
	}
	if p.labelled || c.Label != p.kind {
		p.label(c)
	}
	ok := false
	defer func() {
		if !ok {
			p.crashed(recover())
		}
	}()
	again = p.turn(c)
	ok = true
	return again
}

const quantum = 256 // messages a turn handles before others get theirs; it also ends at a tick of the scheduler

func (p *Self) turn(c *sched.Coro) (again bool) {
	p.node.sched.AwaitResume()
	if p.starting.Load() != nil && !p.runStart() {
		return false
	}
	n, total, enough, held := 0, 0, false, 0
	for {
		b := p.inner
		if b != nil {
			for b.pos < len(b.env) {
				if p.dead.leaving() { // looked at for each message: an exit signal does not wait for those behind
					p.letGo(b)
					if p.stays() {
						continue
					}
					p.finish()
					return false
				}
				e := &b.env[b.pos]
				if e.rec == nil {
					b.pos++
					continue
				}
				if !p.hasKey(e) {
					p.setKey(e)
				}
				if total >= quantum || enough || c.Lost() || !c.Continues() {
					p.settle(c, n)
					return true
				}
				b.pos++
				n++
				total++
				p.handle1(e)
				enough = c.Progress()
				if p.stopped {
					p.noteLast(e)
					p.letGo(b)
					p.finish()
					return false
				}
				if held += heldEach + int(e.size); held >= maxHeld {
					p.letGo(b)
					held = 0
				}
			}
		}
		p.mu.Lock()
		p.inner = nil
		if p.firstState == firstBusy {
			p.firstState = firstEmpty
		}
		if p.batch.Load() != 0 { // a store costs as much as a lock
			p.batch.Store(0)
		}
		if n > 0 {
			p.account(n)
			n = 0
		}
		next := p.nextQueued()
		if next != nil && !p.hasKey(next) {
			p.setKey(next)
		}
		switch {
		case p.exit != nil || p.dead.leaving():
			p.mu.Unlock()
			b.free()
			if p.stays() {
				continue
			}
			p.finish()
			return false
		case next != nil && (total >= quantum || enough || !c.Continues()):
			p.settled(c)
			p.mu.Unlock()
			b.free()
			return true
		case p.firstState == firstFull:
			p.firstState = firstBusy
			if p.bytes -= int64(p.first.size); p.bytes <= 0 {
				p.unchargeAll()
			}
			p.mu.Unlock()
			b.free()
			if p.first.rec != nil {
				n++
				total++
				p.handle1(&p.first)
				if p.stopped {
					p.noteLast(&p.first)
				}
			}
			p.first = envelope{}
			enough = c.Progress()
			if p.stopped || p.dead.Load() {
				p.finish()
				return false
			}
		case p.outer != nil:
			p.inner = p.takeOuter()
			p.batch.Store(int32(len(p.inner.env)))
			p.unchargeAll()
			room := p.takeRoom()
			p.mu.Unlock()
			b.free()
			room.wakeAll(c)
		default:
			p.settled(c)
			p.scheduled = false
			p.mu.Unlock()
			b.free()
			return false
		}
	}
}

// nextQueued returns the oldest envelope that the runner has not taken, or nil. With mu held.
func (p *Self) nextQueued() *envelope {
	switch {
	case p.firstState == firstFull:
		return &p.first
	case p.outer != nil && len(p.outer.env) > 0:
		return &p.outer.env[0]
	}
	return nil
}

// A server lets go of the messages of a batch that it has handled each time they may take that much.
const (
	maxHeld  = 64 << 10
	heldEach = 1 << 10 // what a message counts besides its own size
)

// letGo lets the garbage collector have the messages that were handled. For the process's own turn.
func (p *Self) letGo(b *buffer) {
	p.mu.Lock()
	b.letGo()
	p.mu.Unlock()
}

// handle1 runs one message. The call it serves is told apart by cur, also after a panic.
func (p *Self) handle1(e *envelope) {
	p.node.sched.AwaitResume()
	if p.hooks&hookGate != 0 {
		p.gatedTurn(e)
	} else if p.behaved && e.rec != systemRecord() && e.rec != doRecord { // sys:get_state is no event of a state machine
		p.behave(e)
	} else {
		e.rec.run(p, e)
	}
	if p.hooks&hookUse != 0 {
		p.noteUse(e)
	}
	if p.hasTurn {
		p.endTurnContext()
	}
	p.checkThread()
}

var errThreadLocked = errors.New("banyan: a handler or constructor has returned with its thread locked: " +
	"call runtime.UnlockOSThread, or use banyan.Go for a process that keeps its thread")

// checkThread stops a server whose code has left its thread locked. It may expect that thread in its next turn.
func (p *Self) checkThread() {
	if !p.co.Load().Thread.Locked() {
		return
	}
	sched.DiscardThread()
	if !p.stopped {
		p.stopped, p.stopWhy = true, errThreadLocked
	}
}

// settle ends a turn that goes on later, in the middle of a batch.
func (p *Self) settle(c *sched.Coro, n int) {
	p.mu.Lock()
	p.inner.letGo()
	p.account(n)
	p.settled(c)
	p.mu.Unlock()
}

// account brings the counters up to date. With mu held.
func (p *Self) account(n int) {
	if n == 0 {
		return
	}
	p.stats.turns += uint64(n)
	p.stats.out += uint64(p.sent)
	p.sent = 0
	p.stats.active = p.node.sched.Now()
}
