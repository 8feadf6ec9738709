// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/transport"
)

// gathered are messages that a link has brought for one process, one after another, and that are not in its
// mailbox yet: they go there together, with one lock and at most one process to wake. It belongs to the link's
// reader.
type gathered struct {
	to   *Self // nil: there are none
	link *remoteNode
	at   address // to which they were sent
	list []envelope

	lasted bool // the handlers of the last read did
	rest   int  // how many times a worker is to be woken for them, as their handlers last
}

const (
	gatherMost = 1024 // messages. What one read brings is seldom more
	gatherLook = 64   // after so many a process that is at work gets them: it need not wait for the rest of the read

	// gatherLasts is how many nanoseconds the handlers of what one read has brought may keep the reader from the
	// next read. If they take longer twice in a row, then the next gatherRest times a worker runs them, at the
	// same time.
	gatherLasts = 200_000
	gatherRest  = 64
)

// gather takes a message for q. False: it is all that a read has brought, and goes into the mailbox at once.
func (t *readerTurns) gather(l *remoteNode, q *Self, e *envelope, s *transport.Signal) bool {
	g := t.gatherFor(l, q, s)
	if t.last && len(g.list) == 0 {
		g.to = nil
		return false
	}
	g.list = append(g.list, *e)
	t.handOverMany(len(g.list) - 1)
	return true
}

// gatherFor makes q the process for which messages are gathered.
func (t *readerTurns) gatherFor(l *remoteNode, q *Self, s *transport.Signal) *gathered {
	g := &t.gathered
	if g.to != q || !g.at.isOf(s) {
		t.handOver(t.coro())
		g.to, g.link, g.at = q, l, addressOf(s)
	}
	return g
}

// handOverMany looks now and then whether what is gathered should wait no longer. There were so many before.
func (t *readerTurns) handOverMany(before int) {
	g := &t.gathered
	if n := len(g.list); n/gatherLook > before/gatherLook && (n >= gatherMost || g.rest > 0 || g.to.atWork()) {
		t.handOver(t.coro())
	}
}

// atWork reports whether the process has messages, and a turn for them.
func (p *Self) atWork() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.scheduled
}

// HandOver moves the messages that [Turns.Deliver] has buffered into their receivers' mailboxes. A connection's
// reader calls it before a slow operation, so that the receivers need not wait for [Turns.Run]. Run, and the
// delivery of any other signal, do this automatically.
func (t *readerTurns) HandOver() { t.handOver(nil) }

// handOver is HandOver by one who calls Run soon, if co is not nil.
func (t *readerTurns) handOver(co *sched.Coro) {
	g := &t.gathered
	q := g.to
	if q == nil {
		return
	}
	g.to = nil
	if !g.link.enqueueAll(q, g.at, g.list, co) {
		g.late(q)
	}
	clear(g.list)
	g.list = g.list[:0]
}

// late reports the casts for a process that has exited.
func (g *gathered) late(q *Self) {
	n := q.node
	if g.at.PID.IsZero() || n.lateCast.Load() == nil {
		return
	}
	for i := range g.list {
		if e := &g.list[i]; e.rec.kind == kindCast {
			n.tellLate(&transport.Signal{Op: transport.OpSend, To: q.pid, Body: e.castBody()})
		}
	}
}

// castBody is the cast in e as it came.
func (e *envelope) castBody() transport.Body {
	if e.rec == castRecord[Foreign, Tell]() {
		return transport.Body{Kind: transport.BodyCast, Value: (*Tell)(e.ptr).Term, Carried: string(e.annotation().carried)}
	}
	return transport.Body{Kind: transport.BodyCast, Value: reflect.NewAt(e.rec.msg.typ, e.ptr).Interface(), Type: &e.rec.asType, Carried: string(e.annotation().carried)}
}

// enqueueAll queues the casts and plain messages that the peer has sent to q at an address. It reports false if q has
// exited.
func (l *remoteNode) enqueueAll(q *Self, at address, list []envelope, co *sched.Coro) bool {
	wake, dropped, err := q.putAll(list, l.flowControl.Load())
	if err == ErrNoProcess {
		return false
	}
	if wake {
		q.wake(co, false)
	}
	if dropped > 0 {
		l.n.deadLetters.Add(uint64(dropped))
		l.n.dropped.Add(uint64(dropped))
		for range dropped {
			l.n.overflow(q)
		}
	}
	if err != nil {
		l.pushBack(q, at, err)
	}
	return true
}

// putAll is put for several messages. One that does not fit is queued nevertheless under flowControl, and otherwise
// dropped. Both set err. A repeatedCast is dropped in any case, and sets no err.
func (p *Self) putAll(list []envelope, flowControl bool) (wake bool, dropped int, err error) {
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return false, 0, ErrNoProcess
	}
	for i := p.takeAll(list); i < len(list); i++ {
		n := 0
		if p.outer != nil {
			n = p.outer.queued()
		}
		switch why := p.take(&list[i], n, false); {
		case why == nil:
		case list[i].rec.repeated:
			dropped++
		case flowControl:
			p.takeExcess(&list[i], n)
			err = why
		default:
			dropped++
			err = why
		}
	}
	if dropped < len(list) {
		wake = p.schedule(&list[0])
	}
	p.mu.Unlock()
	return wake, dropped, err
}

// takeAll is take for several messages, if there is room for all of them. It returns how many it took. With mu held.
func (p *Self) takeAll(list []envelope) int {
	size := int64(len(list)) * envelopeBytes
	for i := range list {
		size += int64(list[i].size)
	}
	if len(list) < 2 || p.queueLen()+len(list) > p.limits.Messages || p.bytes+size > p.limits.Bytes {
		return 0
	}
	p.bytes += size
	if p.unreserved() && !p.reserve() {
		p.bytes -= size
		return 0
	}
	for i := range list {
		list[i].size += envelopeBytes
	}
	if p.outer == nil {
		p.outer = newBuffer()
	}
	p.outer.env = append(p.outer.env, list...)
	p.stats.in += uint64(len(list))
	return len(list)
}

// runGathered hands over what is left and runs the turn of the process that was made ready, see Run.
func (t *readerTurns) runGathered() (onDuty bool) {
	g := &t.gathered
	if g.to == nil {
		return t.g.Run()
	}
	if g.rest > 0 {
		g.rest--
		t.HandOver() // to a worker
		return t.g.Run()
	}
	t.handOver(t.g.Coro())
	began := t.p.n.sched.Exact()
	onDuty = t.g.Run()
	if t.p.n.sched.Exact()-began < gatherLasts {
		g.lasted = false
	} else if g.lasted { // once it may have been another program that took the processor
		g.lasted, g.rest = false, gatherRest
	} else {
		g.lasted = true
	}
	return onDuty
}
