// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/usercode"
)

// This file is the runtime's side of package turn. A server without a gate pays one test of Self.hooks per message.

type gate = turn.Gate[*Self]

// Bits of Self.hooks.
const (
	hookGate = 1 << iota
	hookUse  // see OnUse
)

// anyGate is set when the first server with a gate starts. Until then Cast need not find out who sends.
var anyGate atomic.Bool

// setGate installs the gate of a process whose name is registered, so that a failed spawn reports no exit. It fails
// if the process has been killed meanwhile.
func (p *Self) setGate(g gate) bool {
	anyGate.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dead.Load() {
		p.related().gate = g
	}
	return !p.dead.Load()
}

// construct runs the constructor of a server, between Enter and Ready of its gate.
func (p *Self) construct(st *starting) error {
	g := p.gate()
	if g == nil {
		return st.run(p)
	}
	err := g.Enter()
	if err == nil {
		err = st.run(p)
	}
	if err == nil && !p.stopped {
		err = g.Ready(p.state)
	}
	return err
}

// gate returns nil if the process has none, or is dead.
func (p *Self) gate() gate {
	if p.hooks&hookGate == 0 {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return nil
	}
	return p.ext.gate
}

// lastGate is gate, but also for a handler that continues after its process has been killed.
func (p *Self) lastGate() gate {
	if g := p.gate(); g != nil || p.hooks&hookGate == 0 {
		return g
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return nil
	}
	return p.ext.formerGate
}

// gatedTurn is the part of handle1 that runs the message of a server with a gate. A call opens its turn in runCall,
// because its query may be read only after it has been claimed.
func (p *Self) gatedTurn(e *envelope) {
	g := p.gate()
	if g != nil && e.rec.kind != kindCall {
		_ = g.Begin(turn.Message{Type: e.rec.name, OfPlace: e.rec.ofPlace, ReadOnly: p.onlyReads(e)})
	}
	if p.behaved && p.isEvent(e) {
		p.behave(e)
	} else {
		e.rec.run(p, e)
	}
	if g != nil {
		p.endTurn(g, turn.Outcome{})
	}
}

// endTurn closes the open turn of a server with a gate.
func (p *Self) endTurn(g gate, o turn.Outcome) {
	if p.stopped && Abnormal(p.stopWhy) {
		o.Crash = p.stopWhy
	}
	p.closeTurn(g, o)
}

func (p *Self) closeTurn(g gate, o turn.Outcome) {
	if p.dead.leaving() && o.Crash == nil {
		o.Crash = p.interruption()
	}
	if err := g.End(o); err != nil {
		p.fate(err)
	}
}

// interruption returns the reason of an exit signal that the running handler may have noticed, or nil.
func (p *Self) interruption() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil || p.ext.interrupted || p.ext.turn != nil || p.ext.life != nil {
		return p.exit
	}
	return nil
}

// noteInterrupted records that user code has seen an exit signal. With mu held.
func (p *Self) noteInterrupted() {
	if p.ext != nil {
		p.ext.interrupted = true
	}
}

// readOnly calls the method ReadOnly of the cast or query in e, if it has one.
func (e *envelope) readOnly() bool { return e.rec.mayBeReadOnly && isReadOnly(e.rec, e) }

type readOnlyMessage interface{ ReadOnly() bool }

func isReadOnly(rec *record, holder *envelope) (is bool) {
	if m, ok := rec.msg.value(holder.parcel()).(readOnlyMessage); ok {
		_ = guard.Call(func() { is = m.ReadOnly() }) // a message whose method panics may write
	}
	return is
}

// absent returns an error if a message is only for a server that exists, and the gate says that this one does not.
func (p *Self) absent(message any) error {
	if g := p.gate(); g != nil && turn.NeedsServer(message) {
		return g.Absent()
	}
	return nil
}

// admit opens the turn of a claimed call. If the gate refuses, the caller is told that the call was not delivered.
func (p *Self) admit(g gate, c *call, gen uint32, kept bool) bool {
	readOnly := c.rec.mayBeReadOnly && isReadOnly(c.rec, &c.query)
	m := turn.Message{Type: c.rec.name, OfPlace: c.rec.ofPlace, NewCall: !kept, KeptCall: kept, ReadOnly: readOnly,
		Stamp: c.stamp}
	if deadline := c.deadline.Load(); deadline != 0 && !kept {
		now := p.node.sched.Now()
		m.Now, m.Waited, m.Left = time.Duration(now), time.Duration(now-c.sent), time.Duration(deadline-now)
	}
	switch err := g.Begin(m); err {
	case nil:
		return true
	case turn.ErrStopping:
		c.fail(gen, &ProcessError{p.pid, ErrShutdown, false}, true, p.co.Load())
	default:
		c.fail(gen, undelivered(err), true, p.co.Load())
	}
	return false
}

func (p *Self) queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unhandled()
}

// heldReply is a reply that a gate owns. It outlives the process: a commit that is under way may still release it.
type heldReply struct {
	p     *Self
	c     *call
	gen   uint32
	reply envelope
	err   error
}

func (r *heldReply) Send() {
	if r.c.remote == nil {
		r.c.answer(r.gen, r.reply, r.err, nil)
		return
	}
	r.p.guarded("answer to a caller", func() { r.c.answer(r.gen, r.reply, r.err, nil) })
}

// Plain is for turn.Plain.
func (r *heldReply) Plain() bool {
	return r.c == nil || r.c.remote == nil || r.err == nil && usercode.In(r.c.rec.reply.typ) == usercode.Never
}

func (r *heldReply) Replace(err error) {
	r.reply, r.err = envelope{}, internals{}.Nested(err)
	r.Send()
}

func (r *heldReply) Fail(reason error) { r.p.failCall(r.c, r.gen, reason, nil) }

// holder returns the gate that holds the sender's casts to a type of state, or nil.
func (c caller) holder(to reflect.Type) gate {
	if c.self == nil || c.self.hooks&hookGate == 0 {
		return nil
	}
	if g := c.self.gate(); g != nil && g.HoldsCasts(to) {
		return g
	}
	return nil
}

// flush makes a caller with a gate wait until its earlier output has left.
func (c caller) flush() error {
	if c.self == nil || c.self.hooks&hookGate == 0 {
		return nil
	}
	if g := c.self.gate(); g != nil {
		return g.Flush()
	}
	return ErrKilled
}

// flushBeforeLookup is flush for a call that has yet to find its destination, which can fail in one run of a turn and
// not in another. All runs must release the same casts, or a rerun could not tell which have left.
func flushBeforeLookup(ctx context.Context) error {
	if !anyGate.Load() {
		return nil
	}
	from := callerOf(ctx)
	if from.self == nil || from.over(ctx) != nil {
		return nil
	}
	return from.flush()
}

// senderKey is the context key of the gate that releases a held message.
type senderKey struct{}

func senderOf(ctx context.Context) gate {
	if from := callerOf(ctx); from.self != nil {
		return from.self.gate()
	}
	g, _ := ctx.Value(senderKey{}).(gate)
	return g
}

// releaseContext is the context under which a held message is sent after the turn of ctx is over.
func releaseContext(ctx context.Context, from caller, g gate) context.Context {
	later := from.node.Context(onBehalfOf(context.WithValue(context.Background(), senderKey{}, g), from.self.pid))
	switch {
	case noWait(ctx):
		return NoWait(later)
	case noConnect(ctx):
		return NoConnect(later)
	}
	return later
}

// holdCast gives a copy of a cast to the sender's gate. It reports the errors that are certain already.
func holdCast(ctx context.Context, from caller, g gate, o outgoing) error {
	rec := o.rec
	err := rec.check(o.message)
	if o.isRef && err == nil {
		switch h := o.ref; {
		case h == nil, h.proc != nil && h.proc.dead.Load(), h.proc == nil && h.pid.Node == h.node.name:
			err = ErrNoProcess
		case h.proc == nil && rec.wire.Load() == nil:
			err = notRegistered("RegisterCast", rec)
		}
	}
	var carried carry.Set
	if err == nil {
		carried, err = carriedBy(ctx, rec)
	}
	if err == nil {
		err = giveCast(carried.Into(releaseContext(ctx, from, g)), g, o)
	}
	if err != nil {
		return o.undelivered("", err)
	}
	return nil
}

// giveCast lets a gate store a cast, or else gives it a copy to send with the context later.
func giveCast(later context.Context, g gate, o outgoing) error {
	if !o.isRef && !o.rec.foreign {
		if stored, err := g.StoreCast(later, o.dest, o.value()); stored {
			if unfit := o.placedError(); err != nil && unfit != nil { // it has the line to add
				return unfit
			}
			return err
		}
	}
	if err := o.placedError(); err != nil { // after StoreCast, whose refusal also fails the turn
		return err
	}
	var e envelope
	if err := e.put(&o.rec.msg, o.message, o.owner); err != nil {
		return err
	}
	o.message = e.parcel()
	o.owner = borrowed
	o.intercepted = true
	return g.Cast(func() error { return o.cast(later) }, o.rec.server, int(e.size))
}

// holdSend is holdCast for Send, SendName and SendAlias.
func holdSend(ctx context.Context, from caller, g gate, to string, m any, send func(context.Context, any) error) error {
	var e envelope
	err := e.copyInfo(m)
	if err == nil {
		ctx, copied := releaseContext(ctx, from, g), e.info()
		err = g.Cast(func() error { return send(ctx, copied) }, nil, int(e.size))
	}
	if err != nil {
		return undeliveredOp("send", to, m, err)
	}
	return nil
}

// stopAfterTurn is an exit signal that the running handler does not notice.
func (p *Self) stopAfterTurn() {
	p.mu.Lock()
	if p.dead.leaving() {
		p.mu.Unlock()
		return
	}
	p.dead.v.Store(endsAfterTurn)
	wake := p.schedule(nil)
	var suspended *waiter // its turn would last until Resume
	if p.ext != nil {
		suspended = p.ext.suspended
	}
	p.mu.Unlock()
	if wake {
		p.wake(nil, false)
	}
	if suspended != nil {
		suspended.wake(nil)
	}
}

func (p *Self) owed() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext != nil {
		for c, gen := range p.ext.tickets {
			if !c.ended(gen) {
				n++
			}
		}
	}
	return n
}

// doRecord is the record of a function that runs as a turn.
var doRecord = &record{kind: kindInfo, name: "func", run: func(_ *Self, e *envelope) { e.info().(func())() }}

func (p *Self) do(f func()) {
	e := infoEnvelope(f)
	e.rec = doRecord
	_, _ = p.enqueue(&e, nil, true) // a dead process has nothing to do
}

func (p *Self) deliverLeftover(l turn.Leftover) error {
	e, ok := p.envelopeOf(l)
	if !ok {
		return nil
	}
	if !l.Due.IsZero() {
		p.inheritTimer(l, e, map[*record]bool{})
		return nil
	}
	_, err := p.enqueue(&e, nil, false)
	return err
}
