// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan/internal/turn"
)

// This file passes the cause of a turn to everything that the turn calls with: see turn.Cause.

// cause returns the cause of the open turn, or nil. Any goroutine may call it.
func (p *Self) cause() turn.Cause {
	if g := p.gate(); g != nil {
		return g.Cause()
	}
	return nil
}

// ownedContext is the lifetime of a server with a gate. On the server's turn it has the cause of that turn. On other
// goroutines it has the cause of the turn that made it.
type ownedContext struct {
	context.Context
	owner *Self
	cause turn.Cause
}

// ownerKey is the context key of the owner of an ownedContext.
type ownerKey struct{}

// ownedLife returns the lifetime of the process as a context.
func (p *Self) ownedLife() context.Context {
	if p.hooks&hookGate == 0 {
		return p.life()
	}
	return &ownedContext{p.life(), p, p.cause()}
}

func (c *ownedContext) Value(key any) any {
	switch key {
	case ownerKey{}:
		return c.owner
	case turn.CauseKey{}:
		if _, inTurn := c.owner.mine(); inTurn {
			return c.owner.cause()
		}
		return c.cause
	}
	return c.Context.Value(key)
}

// asSelf returns ctx with the server as its caller, and the server's gate, if ctx is derived from the server's Context
// and is used on its turn. Otherwise the gate is nil.
func asSelf(ctx context.Context) (context.Context, gate) {
	if p, ok := ctx.Value(ownerKey{}).(*Self); ok {
		if _, inTurn := p.mine(); inTurn {
			return context.WithValue(ctx, callerKey{}, p), p.lastGate()
		}
	}
	return ctx, nil
}

// nestedTicket returns the ticket of a call that a turn makes to h without a turn.Stamper, or nil.
func (o *outgoing) nestedTicket(ctx context.Context, h *handle, rec *record, until int64) (turn.Ticket, error) {
	cause := turn.CauseOf(ctx)
	if cause == nil {
		return nil, nil
	}
	to := turn.Address{PID: h.pid, Name: h.atom()}
	if !rec.foreign {
		to.State = rec.server
	}
	return cause.Stamp(ctx, to, o.value(), h.node.sched.Time(until))
}

// replay ends an open call with the outcome that an earlier run of its turn has recorded, if there is one.
func (c *call) replay(gen uint32) bool {
	j := c.ticket.Journal()
	if j == nil {
		return false
	}
	reply := envelope{ptr: c.rec.reply.allocate()}
	done, err := j.Replay(c.rec.reply.pointerIn(&reply))
	if done && c.claim(gen) {
		c.answer(gen, reply, err, nil)
	}
	return done
}

// endTicket reports the result of a call with a ticket of its own.
func (c *call) endTicket(err error) {
	if j := c.ticket.Journal(); j != nil && err == nil {
		j.Record(c.rec.reply.pointerIn(&c.reply), nil)
	} else if j != nil && (c.state.Load()&callDone != 0 || errors.Is(err, ErrNotDelivered)) { // else the caller has given up
		j.Record(nil, err)
	}
	if c.told() == unchangedLoad {
		c.ticket.Unchanged()
	}
	_ = c.ticket.End(err) // it differs only for a call with a key
	c.ticket = nil
}
