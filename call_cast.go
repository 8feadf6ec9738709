// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/transport"
)

// Cast sends a note to a server and does not wait for it to be handled. nil means: it is in the mailbox, or in the
// buffer of the link to its node. ctx bounds the wait for room in that buffer; a sender of far more than the receiver
// handles is held back for moments. A full mailbox is [ErrMailboxFull], on another node after one round trip: what was
// accepted until then is queued beyond the limit.
// A cast from an Erlang node, or from a release without flow control, is dropped at a full mailbox instead.
// The note is copied if somebody could still change it.
func Cast[S any, M Note[S]](ctx context.Context, to Dest[S], m M) error {
	rec := castRecord[S, M]()
	ref, isRef := to.(Ref[S])
	o := outgoing{rec: rec, dest: to, isRef: isRef, ref: ref.h}
	o.message = pack(&rec.msg, m) // not in the literal: see Call
	return o.cast(ctx)
}

// cast implements Cast.
func (o *outgoing) cast(ctx context.Context) error {
	if carry.Users.Load() != 0 {
		if i := o.interceptor(ctx); i != nil {
			return interceptCast(ctx, i, *o)
		}
	}
	if effects.Used() {
		if record := o.recordOf(ctx); record != nil {
			return castRecorded(ctx, record, *o)
		}
	}
	rec := o.rec
	if anyGate.Load() {
		from := callerOf(ctx)
		if g := from.holder(rec.server); g != nil {
			return holdCast(ctx, from, g, *o)
		}
	}
	h := o.ref
	if !o.isRef {
		if err := o.checkPlaced(); err != nil {
			return err
		}
		if rec.dests.isVia(o.dest) {
			return o.castVia(ctx)
		}
		var err error
		if h, err = rec.dests.resolve(ctx, o.dest); err != nil {
			return o.undelivered("", err)
		}
	}
	if h == nil {
		return o.undelivered("zero Ref", ErrNoProcess)
	}
	if err := rec.check(o.message); err != nil {
		return o.undelivered(h.String(), err)
	}
	carried, err := carriedBy(ctx, rec)
	if err != nil {
		return o.undelivered(h.String(), err)
	}
	if h.proc == nil {
		box := rec.msg.pointer(rec.msg.onHeap(o.message))
		if err := castRemote(ctx, h, rec, box, carried); err != nil {
			return o.undelivered(h.String(), err)
		}
		return nil
	}
	e := envelope{rec: rec}
	var typed *record
	if rec.foreign {
		if tell, ok := o.value().(Tell); ok {
			typed, e.ptr, err = h.proc.typed(tell, false)
		}
	}
	if typed != nil {
		e.rec, e.size = typed, uint32(min(typed.msg.plan.Size(e.ptr), 1<<31))
	} else if err == nil {
		err = e.put(&rec.msg, o.message, o.owner)
	}
	if err != nil {
		return o.undelivered(h.String(), err)
	}
	if a := h.proc.annotate(e.rec, carried); a != (annotation{}) {
		e.annotate(a)
	}
	from := callerOf(ctx)
	if !o.routed {
		e.gen = directGen(from.self, h.proc)
	}
	if err := h.proc.deliver(ctx, from, &e); err != nil {
		return o.undelivered(h.String(), err)
	}
	return nil
}

// deliver queues a local message and holds a fast sender back, unless ctx is of NoWait.
func (p *Self) deliver(ctx context.Context, from caller, e *envelope) error {
	if from.self != nil {
		if from.self.dead.Load() {
			return ErrKilled
		}
		from.self.sent++
	}
	wake, crowded, err := p.put(e, false)
	if wake && p.plain == nil {
		p.node.sched.Ready(&p.Task, from.co)
	} else if wake {
		p.plain.Wake()
	}
	if crowded && !noWait(ctx) {
		p.waitRoom(from)
	}
	return err
}

// runCast handles a note, on the server's turn.
func runCast(p *Self, e *envelope) {
	rec, m := e.rec, e.parcel()
	var err error
	switch {
	case rec.mayNeedServer && p.absent(rec.msg.value(m)) != nil:
	case p.behaved && !p.beginStep():
	case e.ptr != nil && e.word[1] == hasAnnotation:
		err = observeCast(p, rec, m, e.annotation())
	case p.node.observers.Load() != 0 && p.observes(rec): // of a timer, for one
		err = observeCast(p, rec, m, annotation{})
	default:
		_, err = rec.invoke(p, rec, m)
	}
	if err != nil {
		p.stopped, p.stopWhy = true, err
	}
}

// infoRecord is the record of messages that are just values: for Info and Receive.
var infoRecord = &record{kind: kindInfo, run: runInfo, name: "info"}

// InfoHandler is what a server's state may have to get messages that are not its own: Down and Exit, timers, and terms
// from Erlang. Without it they are counted and dropped. An error ends the server with that reason.
type InfoHandler interface {
	Info(self *Self, m any) error
}

func runInfo(p *Self, e *envelope) {
	h, ok := p.state.(InfoHandler)
	if !ok {
		p.node.unhandled.Add(1)
		if m := e.info(); isTerm(m) {
			p.notTaken("message", m)
		}
		return
	}
	if p.behaved && !p.beginStep() {
		return
	}
	if err := h.Info(p, e.info()); err != nil {
		p.stopped, p.stopWhy = true, err
	}
}

// infoEnvelope wraps a value that nobody else holds. The two words of the interface ride inside: its value in ptr, and its
// type in word, where the garbage collector does not look; types are never collected.
func infoEnvelope(v any) envelope {
	var e envelope
	e.setInfo(v)
	return e
}

func (e *envelope) setInfo(v any) {
	words := (*[2]unsafe.Pointer)(unsafe.Pointer(&v))
	*(*uintptr)(unsafe.Pointer(&e.word)) = uintptr(words[0])
	e.rec, e.ptr = infoRecord, words[1]
}

// info is the value that infoEnvelope has wrapped.
func (e *envelope) info() (v any) {
	*(*uintptr)(unsafe.Pointer(&v)) = *(*uintptr)(unsafe.Pointer(&e.word))
	(*[2]unsafe.Pointer)(unsafe.Pointer(&v))[1] = e.ptr
	return v
}

// copyInfo puts a value into an empty envelope; a copy, if its sender could still change it.
func (e *envelope) copyInfo(v any) error {
	if e.setInfo(v); v == nil {
		return nil
	}
	p, err := infoPayload(reflect.TypeOf(v))
	switch {
	case err != nil:
		return err
	case !p.flat:
		c, size, err := p.plan.CopyAny(v)
		if err != nil {
			return cloneFailed(err)
		}
		e.setInfo(c)
		e.size = uint32(min(size, 1<<31))
	case p.refers && !p.direct:
		e.size = uint32(min(p.plan.Size(e.ptr), 1<<31))
	default:
		e.size = uint32(p.size)
	}
	return nil
}

// infoPayload is what is known of a type that is sent as a plain value.
func infoPayload(t reflect.Type) (*payload, error) {
	id := uintptr((*[2]unsafe.Pointer)(unsafe.Pointer(&t))[1]) // the address of what describes the type
	recent := &recentPayloads[id>>5%uintptr(len(recentPayloads))]
	if p := recent.Load(); p != nil && uintptr(dataOf(p.typ)) == id {
		return p, nil
	}
	pl, ok := infoPayloads.Load(t)
	if !ok {
		p, err := payloadOf(t)
		if err != nil {
			return nil, err
		}
		pl, _ = infoPayloads.LoadOrStore(t, &p)
	}
	recent.Store(pl.(*payload))
	return pl.(*payload), nil
}

// infoPayloads holds what is known of the types that were sent as plain values, *payload by reflect.Type; recentPayloads
// finds most of them without hashing.
var (
	infoPayloads   sync.Map
	recentPayloads [64]atomic.Pointer[payload]
)

// anyPayload measures values whose type is known at run time only.
var anyPayload = sync.OnceValue(func() *payload {
	p, err := payloadOf(reflect.TypeFor[any]())
	if err != nil {
		panic("banyan: any cannot be copied: " + err.Error()) // a plan for any always exists
	}
	return &p
})

// Send sends a value to a process: to Info of a server, to Receive of a plain process, to an Erlang process as a term.
// nil means that it is on its way; a process that is not there swallows it, as in Erlang.
func Send(ctx context.Context, to PID, m any) error {
	from := callerOf(ctx)
	n := from.node
	if n == nil {
		return undeliveredOp("send", to.String(), m, ErrNoNode)
	}
	if g := from.holder(nil); g != nil {
		return holdSend(ctx, from, g, to.String(), m, func(ctx context.Context, m any) error { return Send(ctx, to, m) })
	}
	if to.Node != n.name {
		return n.sendValue(ctx, from, transport.OpSend, to, "", m)
	}
	if err := sendLocal(ctx, from, n.procs.get(to), m); err != nil {
		return undeliveredOp("send", to.String(), m, err)
	}
	return nil
}

// SendName is Send to a registered name; node "" is the sender's own.
func SendName(ctx context.Context, name, node Atom, m any) error {
	from := callerOf(ctx)
	n := from.node
	if n == nil {
		return undeliveredOp("send", string(name), m, ErrNoNode)
	}
	remote := node != "" && node != n.name
	if g := from.holder(nil); g != nil && (remote || n.names.get(name) != nil) {
		return holdSend(ctx, from, g, string(name), m, func(ctx context.Context, m any) error { return SendName(ctx, name, node, m) })
	}
	if remote {
		return n.sendValue(ctx, from, transport.OpSendName, PID{Node: node}, name, m)
	}
	p := n.names.get(name)
	if p == nil {
		return undeliveredOp("send", string(name), m, ErrNoProcess)
	}
	if err := sendLocal(ctx, from, p, m); err != nil {
		return undeliveredOp("send", string(name), m, err)
	}
	return nil
}

// SendAlias is Send to an alias, see Self.Alias. A message to an alias that is gone is dropped.
func SendAlias(ctx context.Context, alias Reference, m any) error {
	from := callerOf(ctx)
	n := from.node
	if n == nil {
		return undeliveredOp("send", alias.String(), m, ErrNoNode)
	}
	if g := from.holder(nil); g != nil {
		return holdSend(ctx, from, g, alias.String(), m, func(ctx context.Context, m any) error { return SendAlias(ctx, alias, m) })
	}
	if alias.Node != n.name {
		return n.sendTerm(ctx, from, &transport.Signal{Op: transport.OpSendAlias, To: PID{Node: alias.Node}, Ref: alias, Body: transport.Body{Value: m}})
	}
	if err := sendLocal(ctx, from, n.aliases.get(alias), m); err != nil {
		return undeliveredOp("send", alias.String(), m, err)
	}
	return nil
}

func sendLocal(ctx context.Context, from caller, p *Self, m any) error {
	if p == nil {
		return nil
	}
	var e envelope
	if err := e.copyInfo(m); err != nil {
		return err
	}
	if err := p.deliver(ctx, from, &e); err != nil && err != ErrNoProcess {
		return err
	}
	return nil
}
