// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/stack"
	"github.com/banyan-go/banyan/internal/transport"
)

// plainProcess is what a process with its own goroutine has besides. The embedded part is the right to run, and where it
// sleeps: whoever turns scheduled true calls Wake.
type plainProcess struct {
	sched.Plain
	g     atomic.Uintptr
	fn    func(*Self) error
	turns *readerTurns    // on whose reader it runs, nil: on a goroutine of its own; the goroutine's
	pace  *transport.Pace // of the function it was started for
	// unwatched is called when its parent stops monitoring it, or is nil. Self.mu guards it.
	unwatched func()
	taken     int64 // bytes of messages taken out of the save queue that are still charged to the mailbox; the goroutine's
}

func (pp *plainProcess) mine() bool { return pp.g.Load() == goid.ID() }

// pause gives the token up before the goroutine blocks, resume takes one again.
func (pp *plainProcess) pause() {
	pp.leaveReader()
	pp.Release()
}
func (pp *plainProcess) resume() { pp.Acquire() }

// Go starts a plain process: fn runs in a goroutine of its own and takes messages by Receive, in the order it likes. It
// ends when fn returns, with that reason. Use it where the program is a sequence; a server costs a tenth.
//
// What a call costs depends on who makes it, too. On one node a call takes about 0.4 us from a handler, from a plain process and from
// any other goroutine: the latter two run the handler of an idle callee themselves, as they would only wait. It takes about 1 us if the callee is at
// work or its handlers run long, and from a goroutine that runtime.LockOSThread has locked to its thread. To another
// node a handler's call is the cheapest, because the reader of the connection resumes the handler, and has to wake any
// other caller.
func Go(by Spawner, fn func(self *Self) error, opts ...SpawnOption) (PID, error) {
	n, parent := by.spawner()
	p := n.newPlain(fn, plainKey(reflect.ValueOf(fn)))
	if err := n.introduce(p, parent, opts); err != nil {
		return PID{}, err
	}
	if !n.goroutines.enter() {
		n.takeBack(p, ErrNodeStopped)
		return PID{}, &OpError{Op: "spawn", What: p.kind.name, Err: ErrNodeStopped}
	}
	go p.runPlain()
	return p.pid, nil
}

var plainKind = kindFor(nil, "process")

func (n *Node) newPlain(fn func(*Self) error, key sched.Key) *Self {
	both := &plainAllocation{}
	p := &both.Self
	p.kind, p.limits, p.scheduled = plainKind, &n.cfg.limits, true
	p.node = n
	p.proc = p
	p.plain = &both.plainProcess
	p.plain.fn = fn
	n.sched.Init(&p.plain.Plain, key)
	return p
}

// runPlain is the life of a plain process, on a goroutine of its own or on a link's reader. It and Receive wait with few
// frames on the stack: each garbage collection walks those of all idle processes.
func (p *Self) runPlain() {
	p.plain.g.Store(goid.ID())
	p.labelPlain()
	if p.plain.turns == nil { // a reader has taken the token already
		p.plain.resume()
	}
	defer p.node.goroutines.end()
	ok := false
	defer func() {
		if !ok {
			p.stopped, p.stopWhy = true, panicReason(recover())
		}
		stack.Grow()
		p.finish()
		p.plain.Release()
	}()
	pausepoint.Here("plain process: has its token, not begun")
	if !p.dead.Load() {
		err := p.plain.fn(p)
		if !p.stopped {
			p.stopped, p.stopWhy = true, err
		}
	}
	ok = true
}

// Matcher picks messages in Receive.
type Matcher interface {
	match(m any) bool
	// matchesType is match if that runs no code of the user, and otherwise false.
	matchesType(m any) bool
	// hasType reports whether m has the type that the matcher picks from, and typeKey identifies that type.
	hasType(m any) bool
	typeKey() unsafe.Pointer
	// matchRecord returns the struct for a message that is its Erlang record, if that matches.
	matchRecord(n *Node, m any) (value any, ok bool)
}

// ofType is a type of its own because a closure in generic code is allocated each time.
type ofType[T any] struct{}

func (ofType[T]) match(m any) bool { _, ok := m.(T); return ok }

func (ofType[T]) matchRecord(n *Node, m any) (any, bool) {
	if v, ok := fromRecord[T](n, m); ok {
		return v, true
	}
	return nil, false
}

func (ofType[T]) matchesType(m any) bool { _, ok := m.(T); return ok }

func (ofType[T]) hasType(m any) bool { _, ok := m.(T); return ok }

func (ofType[T]) typeKey() unsafe.Pointer { return keyOf[T]() }

type when[T any] func(T) bool

func (f when[T]) match(m any) bool { v, ok := m.(T); return ok && f(v) }

func (when[T]) matchesType(any) bool { return false }

func (when[T]) hasType(m any) bool { _, ok := m.(T); return ok }

func (when[T]) typeKey() unsafe.Pointer { return keyOf[T]() }

func (f when[T]) matchRecord(n *Node, m any) (any, bool) {
	if v, ok := fromRecord[T](n, m); ok && f(v) {
		return v, true
	}
	return nil, false
}

// OfType matches messages of type T. If T is registered as a record, such as "ping", it also matches the tuple that
// comes from another node, and Receive returns it as a T.
func OfType[T any]() Matcher { return ofType[T]{} }

// When matches messages of type T for which f is true.
func When[T any](f func(T) bool) Matcher { return when[T](f) }

// Receive takes the oldest message that one of the matchers picks, or the oldest of all without any, and waits for it
// until ctx ends (then the error is ErrTimeout, or what the context says). Messages that no one picks stay, in order. It
// returns the exit reason when the process is to end. Only for the goroutine of a plain process.
func (p *Self) Receive(ctx context.Context, match ...Matcher) (any, error) {
	if p.plain == nil || !p.plain.mine() {
		return nil, &OpError{Op: "receive", To: p.pid.String(), What: p.kind.name, Err: ErrNotUnderstood}
	}
	p.plain.leaveReader()
	p.plain.Yield() // a process that never has to wait must not keep a worker for itself
	p.node.sched.AwaitResume()
	if !p.labelled && p.plain.Long() {
		p.labelled = true
		p.labelPlain()
	}
	if p.dead.leaving() { // also before what was taken out of the mailbox already
		return nil, p.exitReason()
	}
	from := 0
	if p.inner != nil {
		m, ok, rest := p.scanSkipping(match)
		if ok {
			return m, nil
		}
		from = rest
	}
	var timer *time.Timer
	for {
		if p.inner != nil {
			if m, ok := p.scan(from, len(p.inner.env), match); ok {
				return m, nil
			}
		}
		p.mu.Lock()
		if p.exit != nil || p.dead.Load() {
			p.mu.Unlock()
			return nil, p.exitReason()
		}
		p.uncharge()
		if p.firstState == firstFull && p.inner == nil && p.outer == nil {
			if m, ok := p.takeFirst(match); ok {
				return m, nil
			}
			from = 1
			continue
		}
		if p.firstState == firstFull || p.outer != nil {
			from = p.takeQueue()
			continue
		}
		if p.batch.Load() == 0 {
			p.unchargeAll()
		}
		p.plain.pause() // before anybody can call Wake
		p.scheduled = false
		p.mu.Unlock()
		if self, _ := ctx.(*Self); self == p {
			<-p.plain.Woken()
		} else if err := p.sleep(ctx, &timer); err != nil {
			return nil, err
		}
		p.plain.Resumed()
	}
}

// ReceiveOf is Receive for one type.
func ReceiveOf[T any](ctx context.Context, self *Self) (T, error) {
	m, err := self.Receive(ctx, OfType[T]())
	if err != nil {
		var zero T
		return zero, err
	}
	return m.(T), nil
}

// scan looks through the save queue between two positions.
func (p *Self) scan(from, end int, match []Matcher) (any, bool) {
	b := p.inner
	gaps := 0
	for i := from; i < end; i++ {
		e := &b.env[i]
		if e.rec == nil {
			gaps++
			continue
		}
		m, ok := p.picks(match, infoPeek(e))
		if !ok {
			continue
		}
		p.took(e)
		if m == nil {
			m = infoValue(e)
		}
		*e = envelope{}
		p.batch.Add(-1)
		if gaps > maxGaps && gaps > (i-b.pos)/2 {
			b.closeBefore(i + 1)
		}
		for b.pos < len(b.env) && b.env[b.pos].rec == nil {
			b.pos++
		}
		if b.pos == len(b.env) {
			p.inner = nil
			b.recycle()
		}
		return m, true
	}
	return nil, false
}

// picks reports whether a message is wanted. converted is nil if it is wanted as it is.
func (p *Self) picks(match []Matcher, m any) (converted any, ok bool) {
	for _, f := range match {
		if f.match(m) {
			return nil, true
		}
	}
	if !mayBeRecord(m) {
		return nil, len(match) == 0
	}
	for _, f := range match {
		if converted, ok := f.matchRecord(p.node, m); ok {
			return converted, true
		}
	}
	return nil, len(match) == 0
}

// infoPeek is the value without taking it.
func infoPeek(e *envelope) any {
	if e.rec == tickRecord {
		return (*Timer)(e.ptr).m
	}
	return e.info()
}

// takeFirst takes the only message there is, past all buffers; if nobody picks it, it becomes the save queue. It is called
// with mu held, and returns without it.
func (p *Self) takeFirst(match []Matcher) (any, bool) {
	var e envelope
	e.set(&p.first)
	p.first = envelope{}
	p.firstState = firstEmpty
	picked := len(match) == 0 || match[0].matchesType(infoPeek(&e)) // the user's code must not run under the lock
	if picked {
		p.unchargeAll()
	} else {
		p.batch.Add(1)
	}
	p.account(1)
	room := p.takeRoom()
	p.mu.Unlock()
	room.wakeAll(nil)
	var converted any
	if !picked {
		converted, picked = p.picksOrKeeps(match, &e)
	}
	if picked && converted == nil {
		return infoValue(&e), true
	}
	return converted, picked
}

// picksOrKeeps puts a message into the empty save queue if nobody picks it, or if a matcher panics.
func (p *Self) picksOrKeeps(match []Matcher, e *envelope) (converted any, picked bool) {
	defer func() {
		if picked {
			p.took(e)
			p.batch.Add(-1)
			return
		}
		p.inner = newBuffer()
		p.inner.env = append(p.inner.env, *e)
	}()
	return p.picks(match, infoPeek(e))
}

// took notes that a message has left the save queue. The mailbox learns it at the next look there, or at once if it is much.
func (p *Self) took(e *envelope) {
	p.plain.taken += int64(e.size)
	if p.plain.taken >= min(freeBytes, p.limits.Bytes/8) {
		p.mu.Lock()
		p.uncharge()
		p.mu.Unlock()
	}
}

// uncharge gives back what was taken. With mu held.
func (p *Self) uncharge() {
	if p.plain.taken == 0 {
		return
	}
	p.bytes -= p.plain.taken
	p.plain.taken = 0
	if need := max(p.bytes-freeBytes+chunkBytes-1, 0) / chunkBytes; int64(p.reserved) > need {
		p.node.queuedBytes.Add((need - int64(p.reserved)) * chunkBytes)
		p.reserved = int32(need)
	}
}

// takeQueue moves the mailbox behind the save queue, and says where the new messages begin. It is called with mu held, and
// returns without it.
func (p *Self) takeQueue() (from int) {
	b := p.inner
	if b == nil {
		b = newBuffer()
	} else if n := int(p.batch.Load()); len(b.env) > 2*n+16 {
		b.close(n)
	}
	from = len(b.env)
	n := 0
	if p.firstState == firstFull {
		b.env = append(b.env, p.first)
		p.first, p.firstState = envelope{}, firstEmpty
		n++
	}
	outer := p.takeOuter()
	if outer != nil {
		b.env = append(b.env, outer.env...)
		n += len(outer.env)
		clear(outer.env)
	}
	p.batch.Add(int32(n))
	p.account(n)
	room := p.takeRoom()
	p.inner = b
	p.mu.Unlock()
	if outer != nil {
		outer.recycle()
	}
	room.wakeAll(nil)
	return from
}

// sleep waits until the mailbox has something, the process is to end, or ctx ends. It is called without the token, and
// returns with one.
func (p *Self) sleep(ctx context.Context, timer **time.Timer) error {
	var done <-chan struct{}
	var late <-chan time.Time
	if w, ok := ctx.(*withinCtx); ok {
		if *timer == nil {
			*timer = time.NewTimer(w.d)
		}
		late, ctx = (*timer).C, w.Context
	}
	if ctx != context.Context(p) {
		done = ctx.Done()
	}
	if done == nil && late == nil {
		<-p.plain.Woken()
		return nil
	}
	var err error
	select {
	case <-p.plain.Woken():
		return nil
	case <-done:
		if err = ctx.Err(); err == context.DeadlineExceeded {
			err = ErrTimeout
		}
	case <-late:
		err = ErrTimeout
	}
	p.mu.Lock()
	woken := p.scheduled // by somebody who calls Wake
	p.scheduled = true
	p.mu.Unlock()
	if woken {
		<-p.plain.Woken()
		p.plain.Resumed()
	} else {
		p.plain.resume()
	}
	return err
}
