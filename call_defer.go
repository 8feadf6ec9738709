// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/audit"
)

// Later is a ticket for the reply of a call, to be given after the handler has returned, from any process or goroutine.
type Later[R any] struct{ reply deferredReply }

// deferredReply is a Later without the type of its reply.
type deferredReply struct {
	p     *Self
	c     *call
	gen   uint32
	pl    *payload // of the reply
	fail  error
	turn  uint64 // in which the reply was deferred, if the server has a gate
	stamp string
	audit *audit.Pending
	// reclaimable says that the gate may answer instead, which is not an error of the handler.
	reclaimable bool
}

// Defer takes over the reply of the call being served. The handler's own reply value is then ignored; an error it returns
// is not. R must be the call's reply type, or the call fails at once with ErrWrongTicket. A ticket that is never answered
// ends with the process: its caller then gets a ProcessError.
func Defer[R any](self *Self) Later[R] { return Later[R]{deferReply(self, (*R)(nil))} }

// deferReply takes the type of the reply as a nil pointer to it.
func deferReply(self *Self, nilPointer any) deferredReply {
	c, gen, err := self.takeCall()
	if err != nil {
		return deferredReply{fail: err}
	}
	if nilPointer != c.rec.reply.nilPointer {
		c.fail(gen, &OpError{Op: "defer", What: c.rec.name, Err: ErrWrongTicket}, true, self.co.Load())
		return deferredReply{fail: ErrWrongTicket}
	}
	if err := self.addTicket(c, gen); err != nil {
		return deferredReply{fail: err}
	}
	l := deferredReply{p: self, c: c, gen: gen, pl: &c.rec.reply, stamp: c.stamp}
	if c.rec.audited {
		l.audit = c.audit
	}
	if g := self.gate(); g != nil {
		var deadline time.Time
		if d := c.deadline.Load(); d != 0 {
			deadline = self.node.sched.Time(d)
		}
		l.turn, l.reclaimable = g.Defer(deadline)
	}
	return l
}

// takeCall takes the call being served away from its handler: whoever called owns the reply from here on.
func (p *Self) takeCall() (c *call, gen uint32, err error) {
	if _, ok := p.mine(); !ok {
		return nil, 0, ErrWrongTicket
	}
	if c = p.cur.Load(); c == nil || !p.cur.CompareAndSwap(c, nil) {
		return nil, 0, ErrWrongTicket
	}
	return c, p.curGen, nil
}

// addTicket lets the call end with the process, if it is not answered before.
func (p *Self) addTicket(c *call, gen uint32) error {
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		c.fail(gen, &ProcessError{p.pid, ErrKilled, true}, true, nil)
		return ErrKilled
	}
	r := p.related()
	if r.tickets == nil {
		r.tickets = map[*call]uint32{}
	}
	if len(r.tickets) > r.sweepTickets { // those whose callers have given up are of no use, and nobody may ever answer them
		maps.DeleteFunc(r.tickets, func(c *call, gen uint32) bool {
			useless := c.ended(gen) || c.remote != nil && c.remote.l.lost()
			if useless {
				c.forgetDeferred()
			}
			return useless
		})
		r.sweepTickets = 2*len(r.tickets) + 16
	}
	r.tickets[c] = gen
	p.mu.Unlock()
	if c.remote != nil {
		c.remote.l.deferred.add(c.remote.tag, deferredCall{p, c, gen})
	}
	return nil
}

// Reply answers the call. Only the first answer counts; ErrTimeout tells that the caller had given up or was answered.
func (l Later[R]) Reply(v R) error {
	var reply parcel
	if l.reply.pl != nil {
		reply = pack(l.reply.pl, v)
	}
	return l.reply.answer(reply, nil)
}

// Fail answers the call with an error.
func (l Later[R]) Fail(err error) error { return l.reply.refuse(err) }

func (l *deferredReply) refuse(err error) error {
	return l.answer(parcel{}, internals{}.Nested(reasonOrNormal(err)))
}

func (l *deferredReply) answer(v parcel, err error) error {
	if l.fail != nil {
		return l.fail
	}
	if l.c == nil {
		return ErrWrongTicket
	}
	if l.audit != nil {
		l.audit.End(l.pl.value(v), err).Wait()
	}
	var reply envelope
	if err == nil {
		if err := reply.put(l.pl, v, consumed); err != nil {
			return err
		}
	}
	g := l.p.gate() // before the ticket is taken: a process that has the ticket has its gate
	if taken := l.p.takeTicket(l.c, l.gen); !taken || l.c.ended(l.gen) {
		if taken {
			l.p.node.late.Add(1)
			l.c.forgetDeferred()
		}
		if g != nil && l.stamp != "" { // a repeat may want it
			_, own := l.p.mine()
			g.Reply(&stampedReply{heldReply{reply: reply, err: err}, l.pl, l.stamp}, l.turn, own)
		}
		if l.reclaimable {
			return nil
		}
		return ErrTimeout
	}
	if l.c.asks {
		l.c.load = l.p.toldLater()
	}
	if g != nil {
		_, own := l.p.mine()
		g.Reply(l.p.hold(l.c, l.gen, reply, err), l.turn, own)
		return nil
	}
	l.c.answer(l.gen, reply, err, nil)
	return nil
}

// ended reports whether nobody waits for that generation any more.
func (c *call) ended(gen uint32) bool {
	s := c.state.Load()
	return uint32(s>>callGen) != gen || s&callOpen == 0 || c.remote != nil && c.remote.abandoned(c)
}

// forgetDeferred removes a call that will not be answered from its connection's table. gave_up would, but it may have
// been lost, or have arrived before the reply was deferred.
func (c *call) forgetDeferred() {
	if c.remote != nil {
		c.remote.l.deferred.take(c.remote.tag)
	}
}

// deferredCalls are calls of another node whose replies are to be given later. That node tells when a caller gives up,
// which nobody here would notice.
type deferredCalls struct {
	any atomic.Bool // m is not empty
	mu  sync.Mutex  // a leaf
	m   map[Reference]deferredCall
}

type deferredCall struct {
	p   *Self
	c   *call
	gen uint32
}

func (t *deferredCalls) add(tag Reference, d deferredCall) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m == nil {
		t.m = map[Reference]deferredCall{}
	}
	t.m[tag] = d
	t.any.Store(true)
}

func (t *deferredCalls) take(tag Reference) (deferredCall, bool) {
	if !t.any.Load() {
		return deferredCall{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	d, ok := t.m[tag]
	delete(t.m, tag)
	t.any.Store(len(t.m) > 0)
	return d, ok
}

// drop ends a call whose caller has given up, if its reply was put off.
func (t *deferredCalls) drop(tag Reference) bool {
	d, ok := t.take(tag)
	return ok && d.p.takeTicket(d.c, d.gen) && d.c.end(d.gen, callGone, nil)
}

// takeTicket makes the caller the only one to answer.
func (p *Self) takeTicket(c *call, gen uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return false
	}
	if g, ok := p.ext.tickets[c]; !ok || g != gen {
		return false
	}
	delete(p.ext.tickets, c)
	return true
}
