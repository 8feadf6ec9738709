// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"cmp"
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/turn"
)

// turnContext is what Self needs to be a context of its turn, made when Done or AfterFunc is first used. It is a real
// one, and Self leads package context to it: so contexts derive from Self without a goroutine, also through wrappers.
type turnContext struct {
	context.Context
	cancel context.CancelFunc
}

func newTurnContext(deadline time.Time, bounded bool) *turnContext {
	t := &turnContext{}
	if bounded {
		t.Context, t.cancel = context.WithDeadline(context.Background(), deadline)
	} else {
		t.Context, t.cancel = context.WithCancel(context.Background())
	}
	return t
}

func endedTurn() *turnContext {
	t := newTurnContext(time.Time{}, false)
	t.cancel()
	return t
}

// Deadline is the deadline of the call being served, or of the start.
func (p *Self) Deadline() (time.Time, bool) {
	d := p.deadline()
	if d == 0 {
		return time.Time{}, false
	}
	return p.node.sched.Time(d), true
}

// deadline is Deadline on the node's clock, 0 if there is none.
func (p *Self) deadline() int64 {
	if c := p.cur.Load(); c != nil {
		return c.deadline.Load()
	}
	if st := p.starting.Load(); st != nil {
		return st.deadline
	}
	return 0
}

// Done closes when the deadline of the call being served passes, when the process is to end, and when the handler returns.
// In a plain process it closes when the process is to end.
func (p *Self) Done() <-chan struct{} {
	if p.plain != nil {
		return p.life().Done()
	}
	return p.turnContext().Done()
}

// Err tells why Done is closed.
func (p *Self) Err() error {
	if p.plain != nil {
		return p.life().Err()
	}
	if _, ok := p.mine(); !ok {
		// Never nil: the caller may have seen the Done of an earlier turn close, and package context would panic.
		return cmp.Or(p.turnContext().Err(), context.Canceled)
	}
	if t := p.currentTurn(); t != nil {
		return t.Err()
	}
	if p.dying() && !p.ending || p.dead.Load() {
		return context.Canceled
	}
	if d := p.deadline(); d != 0 && p.node.sched.Exact() >= d {
		return context.DeadlineExceeded
	}
	return nil
}

// Value returns the values that the current message has carried (see [Carry]), and those of an [Interceptor].
func (p *Self) Value(key any) any { return p.value(key, true) }

func (p *Self) value(key any, scoped bool) any { //lint:any of context.Context
	if key == (callerKey{}) {
		return p
	}
	if key == (turn.CauseKey{}) {
		return p.cause()
	}
	if p.plain != nil {
		return p.life().Value(key)
	}
	_, mine := p.mine()
	p.mu.Lock()
	if mine {
		p.hasTurn = true // see turnContext
	}
	var t *turnContext
	var scope context.Context
	if p.ext != nil {
		t, scope = p.ext.turn, p.ext.scope
	}
	p.mu.Unlock()
	if scoped && scope != nil {
		return scope.Value(key)
	}
	if t == nil {
		return nil
	}
	return t.Value(key)
}

// AfterFunc calls f in a goroutine of its own when Done closes, see context.AfterFunc.
func (p *Self) AfterFunc(f func()) (stop func() bool) {
	if p.plain != nil {
		return context.AfterFunc(p.life(), f)
	}
	return context.AfterFunc(p.turnContext(), f)
}

// turnContext gives the current turn's. Another goroutine gets it only if the handler has used Self as a context. A
// library that the handler calls may wait for Done in goroutines of its own, and they may be the first to ask for it:
// the client of HTTP/2 only looks up values before it starts them.
func (p *Self) turnContext() *turnContext {
	_, mine := p.mine()
	p.mu.Lock()
	defer p.mu.Unlock()
	if mine {
		p.hasTurn = true
	}
	if !p.hasTurn || p.dead.Load() {
		return endedTurn()
	}
	r := p.related()
	if r.turn == nil {
		r.turn = newTurnContext(p.Deadline()) // an exit signal cancels it
		if p.exit != nil && !p.ending {
			r.turn.cancel()
		}
	}
	return r.turn
}

// currentTurn is the context of this turn if it has been asked for. Runner only.
func (p *Self) currentTurn() *turnContext {
	if !p.hasTurn {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return nil
	}
	return p.ext.turn
}

// endTurnContext closes it with the handler.
func (p *Self) endTurnContext() {
	var t *turnContext
	p.mu.Lock()
	p.hasTurn = false
	if p.ext != nil {
		t, p.ext.turn = p.ext.turn, nil
	}
	p.mu.Unlock()
	if t != nil {
		t.cancel()
	}
}

func (p *Self) dying() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.exit != nil {
		p.noteInterrupted()
	}
	return p.exit != nil || p.dead.Load()
}

// cancelContext is called when the process is to end, from any goroutine.
func (p *Self) cancelContext() {
	p.mu.Lock()
	var t *turnContext
	var l *lifeContext
	if p.ext != nil {
		t, l = p.ext.turn, p.ext.life
	}
	p.mu.Unlock()
	if t != nil {
		t.cancel()
	}
	if l != nil {
		l.end()
	}
}

// lifeContext is the process's lifetime.
type lifeContext struct {
	context.Context
	end   context.CancelFunc
	watch func(delta int32) // see WatchGoroutines
}

// count reports that a goroutine of Go starts, or has returned.
func (l *lifeContext) count(delta int32) {
	if l.watch != nil {
		l.watch(delta)
	}
}

// Context is the process's lifetime: it is cancelled when the process is to end, and may be given to goroutines. It
// belongs to the node, not to the process: calls made with it come from outside, except that a rerun
// of a placed process's turn does not repeat them.
func (p *Self) Context() context.Context {
	p.detach() // if that is refused, the context is done
	return p.ownedLife()
}

// detach reports whether the process may work apart from its turns.
func (p *Self) detach() bool {
	g := p.lastGate()
	return g == nil || g.Detach()
}

func (p *Self) life() *lifeContext {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead.Load() {
		ctx, end := context.WithCancel(p.node.Context(context.Background()))
		end()
		return &lifeContext{Context: ctx, end: end}
	}
	r := p.related()
	if r.life == nil {
		ctx, end := context.WithCancel(p.node.Context(context.Background()))
		r.life = &lifeContext{Context: ctx, end: end}
		if p.exit != nil {
			end()
		}
	}
	return r.life
}

// hostingGate is a gate that wants to know of its server's goroutines, which a move of the server would cancel.
type hostingGate interface{ GoroutineStarted() }

// Go starts a goroutine that belongs to the process: a panic or an error in it ends the process with that reason, and
// nothing else. Its ctx is the process's lifetime, with the values that the current message has carried.
func (p *Self) Go(fn func(ctx context.Context) error) {
	if !p.detach() {
		return
	}
	if g, ok := p.gate().(hostingGate); ok {
		g.GoroutineStarted()
	}
	carried, _ := carry.From(p) // too large only if an interceptor has made it so
	ctx := carried.Into(p.ownedLife())
	life := p.life()
	life.count(1)
	started := p.node.goroutines.start(func() {
		defer life.count(-1)
		ok := false
		defer func() {
			if !ok {
				p.receiveExit(p.pid, panicReason(recover()), exitStop)
			}
		}()
		err := fn(ctx)
		ok = true
		if err != nil && ctx.Err() == nil {
			p.receiveExit(p.pid, err, exitStop)
		}
	})
	if !started {
		life.count(-1)
	}
}
