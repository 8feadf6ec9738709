// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/turn"
)

// This file is the runtime's side of stamps: see package turn.

// callKey is the CallOption place.Once. callStamp is how callVia passes the stamp of an attempt to sendQuery.
type (
	callOnce  turn.Key
	callStamp struct {
		stamp  string
		ticket turn.Ticket
	}
)

func (callOnce) callOption()   {}
func (*callStamp) callOption() {}

func (o callOnce) IdempotencyKey() turn.Key { return turn.Key(o) }

var errNoOnce = fmt.Errorf("%w: place.Once needs an entity or a singleton as the destination", errors.ErrUnsupported)

func onceIn(opts []CallOption) turn.Key {
	for _, o := range opts {
		if keyed, ok := o.(turn.Keyed); ok && keyed.IdempotencyKey().ID != "" {
			return keyed.IdempotencyKey()
		}
	}
	return turn.Key{}
}

// stampIn returns the stamp of an attempt. A key without one would be ignored, which is an error.
func stampIn(opts []CallOption) (string, error) {
	if s, ok := opts[len(opts)-1].(*callStamp); ok {
		return s.stamp, nil
	}
	if onceIn(opts).ID != "" {
		return "", errNoOnce
	}
	return "", nil
}

// unchangedLoad is the load in the reply to a stamped call that has changed nothing. Such a call never asks for the
// real one, and no mailbox is that long.
var unchangedLoad = Load{Known: true, Backlog: math.MaxInt32}

// reportUnchanged passes on what the reply to an attempt of callStamped says.
func reportUnchanged(c *call, opts []CallOption) {
	if len(opts) == 0 || c.told() != unchangedLoad {
		return
	}
	if s, ok := opts[len(opts)-1].(*callStamp); ok {
		s.ticket.Unchanged()
	}
}

// callStamped is callVia for a destination that stamps its calls.
func (o *outgoing) callStamped(ctx context.Context, n *Node, s turn.Stamper, opts []CallOption, until int64) (r parcel, err error) {
	if n.latency.Enabled() {
		if !o.rec.ofPlace { // not those of the runtime
			defer n.latency.Observe(latency.Labels{Operation: latency.Call, Name: s.Name(), Detail: o.rec.name}, time.Now())
		}
	}
	t, err := s.Stamp(ctx, o.value(), onceIn(opts), n.sched.Time(until))
	if err != nil {
		return r, o.undelivered("", err)
	}
	if t == nil {
		return o.callAttempts(ctx, n, opts, until, nil)
	}
	returned := false
	defer func() {
		if !returned { // a method of the message has panicked
			err = ErrKilled
		}
		err = t.End(err)
	}()
	last := &struct { // one allocation for the usual call
		stamp callStamp
		opts  [2]CallOption
	}{}
	last.stamp.ticket = t
	opts = append(append(last.opts[:0], opts...), &last.stamp)
	if j := t.Journal(); j == nil {
		r, err = o.callAttempts(ctx, n, opts, until, t)
	} else {
		r, err = o.callJournaled(ctx, j, func() (parcel, error) { return o.callAttempts(ctx, n, opts, until, t) })
	}
	returned = true
	return r, err
}

// callJournaled returns the outcome that an earlier run of the turn has recorded, or makes the call and records it.
func (o *outgoing) callJournaled(ctx context.Context, j turn.Journal, call func() (parcel, error)) (parcel, error) {
	if err := callerOf(ctx).flush(); err != nil { // a replayed call must release the same casts as the first
		return parcel{}, o.undelivered("", err)
	}
	pl := &o.rec.reply
	reply := parcel{box: pl.allocate()}
	if done, err := j.Replay(pl.pointer(reply.box)); done {
		return reply, err
	}
	reply, err := call()
	if err == nil || ctx.Err() == nil || errors.Is(err, ErrNotDelivered) { // else the caller has given up
		reply.box = pl.onHeap(reply)
		err = j.Record(pl.pointer(reply.box), err)
	}
	return reply, err
}

// resendable reports whether a call with a ticket may fare better in another attempt. A handler that panics would do
// so again.
func resendable(ctx context.Context, to *handle, err error) bool {
	if from := callerOf(ctx); ctx.Err() != nil || from.self != nil && from.self.dead.Load() {
		return false
	}
	_, panicked := errors.AsType[*PanicError](err)
	return to.failed(err) && errors.Is(err, ErrDied) && !panicked
}

// stampedReply is a heldReply to a call with a stamp. Its c is nil if the caller has given up: the gate still records
// the result for a repeat.
type stampedReply struct {
	heldReply
	payload *payload
	stamp   string
}

func (r *stampedReply) Unchanged() {
	if r.c != nil {
		r.c.load = unchangedLoad
	}
}

func (r *stampedReply) Reclaim() bool { return r.c != nil && r.p.takeTicket(r.c, r.gen) }

func (r *stampedReply) Stamp() string { return r.stamp }

func (r *stampedReply) Result() (any, error) {
	if r.err != nil {
		return nil, r.err
	}
	return r.payload.pointerIn(&r.reply), nil
}

func (r *stampedReply) Set(fill func(any) error) {
	r.reply = envelope{ptr: r.payload.allocate()}
	r.err = internals{}.Nested(fill(r.payload.pointerIn(&r.reply)))
	if r.err != nil {
		r.reply = envelope{}
	}
}

func (r *stampedReply) Send() {
	if r.c != nil {
		r.heldReply.Send()
	}
}

func (r *stampedReply) Replace(err error) {
	r.reply, r.err = envelope{}, internals{}.Nested(err)
	r.Send()
}

func (r *stampedReply) Fail(reason error) {
	if r.c != nil {
		r.heldReply.Fail(reason)
	}
}

// hold returns the reply to a claimed call for a gate.
func (p *Self) hold(c *call, gen uint32, reply envelope, err error) turn.Reply {
	if c.stamp == "" {
		return &heldReply{p, c, gen, reply, err}
	}
	return &stampedReply{heldReply{p, c, gen, reply, err}, &c.rec.reply, c.stamp}
}
