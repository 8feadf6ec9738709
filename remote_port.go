// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/transport"
)

// nodePort implements transport.Port and transport.Turner.
type nodePort struct{ n *Node }

func (n *Node) openTransport() error {
	_, err := n.keepRunning(context.Background(), string(kernelName), func() (PID, error) {
		ref, err := Spawn(n, newKernel, Name(kernelName))
		return ref.PID(), err
	})
	if err != nil {
		return err
	}
	return n.cfg.transport.Open(n.Context(context.Background()), &nodePort{n})
}

// Name is the node's full name.
func (p *nodePort) Name() Atom { return p.n.name }

// Creation is the node's incarnation.
func (p *nodePort) Creation() uint32 { return p.n.creation }

// Node is the node itself, the environment for decoding Refs.
func (p *nodePort) Node() *Node { return p.n }

// Logger is where the node logs.
func (p *nodePort) Logger() *slog.Logger { return logqueue.Of(p.n) }

// Up tells of a new link, after the handshake and before the first Deliver.
func (p *nodePort) Up(peer transport.Peer) { p.n.remotes.up(p.n, peer) }

// Down tells that a link is gone, once, after the last Deliver: links, monitors and calls across it end now.
func (p *nodePort) Down(peer transport.Peer, reason error) { p.n.remotes.down(p.n, peer) }

// wireType implements transport.MessageType.
type wireType struct{ r *record }

// New makes a message to decode into: a pointer.
func (m *wireType) New() any { return reflect.New(m.r.msg.typ).Interface() }

// recordOf returns the record of a type that a serverTarget has found.
func recordOf(t transport.MessageType) *record { return t.(*wireType).r }

// Type is the message's Go type.
func (m *wireType) Type() reflect.Type { return m.r.msg.typ }

// serverTarget implements transport.Target.
type serverTarget struct{ server reflect.Type }

// Target finds out who is addressed; nil if that is no server here.
func (p *nodePort) Target(s *transport.Signal) transport.Target {
	q := p.n.addressee(s)
	if q == nil && s.Name == kernelName && s.Body.Kind == transport.BodyCast { // it is restarting, and greeted needs their types
		return &serverKind[*kernel]().target
	}
	if _, state := p.n.dormant(s, q); state != nil {
		return &kindFor(state, "").target
	}
	if q == nil || q.kind.server == nil {
		return nil
	}
	return &q.kind.target
}

// Lookup finds the message type for a tag and a number of fields; nil if the server has none.
func (t *serverTarget) Lookup(call bool, tag Atom, arity int) transport.MessageType {
	if r, ok := wire.tagged.Load(tagKey{t.server, kindOf(call), tag, arity}); ok {
		return &r.asType
	}
	return t.lookupByInterface(func(server reflect.Type) (*record, bool) {
		return wire.tagged.Load(tagKey{server, kindOf(call), tag, arity})
	})
}

// LookupStruct finds the message type for the __struct__ of a map.
func (t *serverTarget) LookupStruct(call bool, name string) transport.MessageType {
	if r, ok := wire.structs.Load(structKey{t.server, kindOf(call), name}); ok {
		return &r.asType
	}
	return t.lookupByInterface(func(server reflect.Type) (*record, bool) {
		return wire.structs.Load(structKey{server, kindOf(call), name})
	})
}

// lookupByInterface finds a message whose method takes an interface that the server implements, as a local call does.
func (t *serverTarget) lookupByInterface(find func(server reflect.Type) (*record, bool)) transport.MessageType {
	for _, server := range wireInterfaces() {
		if r, ok := find(server); ok && r.isFor(t.server) {
			return &r.asType
		}
	}
	return nil
}

// isFor reports whether a server with the given state takes the message. server may be nil.
func (r *record) isFor(server reflect.Type) bool {
	if server == r.server {
		return true
	}
	return server != nil && r.server.Kind() == reflect.Interface && server.Implements(r.server)
}

func kindOf(call bool) recordKind {
	if call {
		return kindCall
	}
	return kindCast
}

// PendingReply tells how to decode the reply with that reference, if a call waits for it.
func (p *nodePort) PendingReply(ref Reference) (transport.ReplyType, bool) {
	return p.n.remotes.pendingReply(ref)
}

// Complete ends a call with its reply: value is what ReplyType.Type names, by pointer, or err is set.
func (p *nodePort) Complete(rt transport.ReplyType, value any, err error) {
	p.complete(rt, value, err, nil)
}

func (p *nodePort) complete(rt transport.ReplyType, value any, err error, co *sched.Coro) {
	pr := p.n.remotes.takeRef(rt.Tag)
	if pr == nil || !pr.c.claim(pr.gen) {
		p.n.late.Add(1)
		return
	}
	c := pr.c
	if err == nil {
		c.reply.ptr = pr.rec.reply.address(value)
	} else {
		err = meaningOf(&rt, err)
	}
	c.err = err
	if c.asks || c.stamp != "" {
		c.load = rt.Load
	}
	c.finish(pr.gen, co)
}

// meaningOf is what an error that came as a reply says of the call: nothing, if it is the server's answer.
func meaningOf(rt *transport.ReplyType, err error) error {
	if rt.Answer {
		return internals{}.Nested(err)
	}
	if _, ok := err.(*notDelivered); !ok && errors.Is(err, ErrNotDelivered) {
		return &notDelivered{err} // with a text of its own, and all that the peer's runtime says of the call
	}
	return err
}

// addressee finds the process that a signal is for.
func (n *Node) addressee(s *transport.Signal) *Self {
	switch {
	case s.Op == transport.OpSendAlias:
		return n.aliases.get(s.Ref)
	case s.Name != "":
		return n.names.get(s.Name)
	}
	return n.procs.get(s.To)
}

// Deliver brings a signal to its process. It takes what Body.Value and Spawn point to, but not s.
func (p *nodePort) Deliver(peer transport.Peer, s *transport.Signal) {
	p.deliver(p.n.remotes.of(peer), s, nil, nil)
}

func (p *nodePort) deliver(l *remoteNode, s *transport.Signal, co *sched.Coro, t *readerTurns) {
	n := p.n
	if l == nil {
		return // down already
	}
	switch s.Op {
	case transport.OpSend, transport.OpSendName, transport.OpSendAlias:
		n.deliverBody(l, s, co, t)
	case transport.OpLink:
		n.linkFrom(l, s)
	case transport.OpUnlink:
		n.unlinkFrom(l, s)
	case transport.OpUnlinkAck:
		n.unlinkAck(l, s)
	case transport.OpExit:
		l.forgetLink(s.To, s.From)
		if q := n.procs.get(s.To); q != nil {
			q.receiveExit(s.From, reasonOrNormal(s.Reason), exitLink)
		}
	case transport.OpExit2:
		if q := n.procs.get(s.To); q != nil {
			q.receiveExit(s.From, reasonOrNormal(s.Reason), exitSignal)
		}
	case transport.OpMonitor:
		n.monitorFrom(l, s)
	case transport.OpDemonitor:
		if q := l.takeWatched(s.Ref); q != nil {
			q.unwatchedBy(s.Ref)
		}
	case transport.OpDown:
		n.downFrom(l, s)
	case transport.OpSpawn:
		n.spawnFrom(l, s, t)
	case transport.OpSpawnReply:
		n.remotes.spawned(l, s)
	case transport.OpGroupLeader:
		n.procs.get(s.To).led(s.From)
	}
}

// Request is a call in Erlang's form that came to a plain process: answer it by Reply. Servers get such calls by TermCall.
type Request struct {
	From  PID
	Value any
	tag   any
	ref   Reference
}

// Immutable marks it as safe to share.
func (Request) Immutable() {}

// Reply answers the request.
func (r Request) Reply(ctx context.Context, v any) error {
	n := nodeOf(ctx)
	if n == nil {
		return ErrNoNode
	}
	return n.sendTerm(ctx, callerOf(ctx), replySignal(r.From, r.ref, r.tag, bareTerm(v), nil))
}

// deliverBody queues a message that came from another node. t may be nil.
func (n *Node) deliverBody(l *remoteNode, s *transport.Signal, co *sched.Coro, t *readerTurns) {
	b := &s.Body
	if l.greeted(s, t) {
		return
	}
	q := n.addressee(s)
	if b.Nobody && q != nil && q.kind.server != nil {
		q = nil // it has come since the message was decoded, and would not understand it
	}
	if b.Kind == transport.BodyCall {
		if s.Name == "" || !n.holdCall(l, s, q) {
			n.deliverCall(l, s, q, co)
		}
		return
	}
	if b.Kind == transport.BodySystem {
		n.deliverSystem(l, s, q)
		return
	}
	if q == nil {
		if t != nil {
			t.HandOver() // what came before may be late, too: it is told first
		}
		n.tellLate(s)
		return // as Erlang has it
	}
	if n.takenOnArrival(q, b) {
		return
	}
	var e envelope
	switch {
	case misses(b, q):
		n.deadLetters.Add(1)
		return
	case b.Kind == transport.BodyCast && b.Type != nil:
		e = envelope{rec: recordOf(b.Type), ptr: recordOf(b.Type).msg.address(b.Value)}
		if e.ptr == nil {
			n.deadLetters.Add(1)
			return
		}
	case b.Kind == transport.BodyCast && q.kind.server != nil:
		rec := castRecord[Foreign, Tell]()
		e = envelope{rec: rec, ptr: unsafe.Pointer(&Tell{b.Value})}
	default:
		e = infoEnvelope(b.Value)
	}
	if e.rec == infoRecord { // whose value does not lie at ptr
		e.size = sizeOfAny(&b.Value)
	} else {
		e.size = uint32(min(e.rec.msg.plan.Size(e.ptr), 1<<31))
		if a := q.annotate(e.rec, carry.Set(b.Carried)); a != (annotation{}) {
			e.annotate(a)
		}
	}
	if t != nil && t.gather(l, q, &e, s) {
		return
	}
	if !l.enqueueAll(q, addressOf(s), []envelope{e}, co) {
		n.tellLate(s)
	}
}

// deliverCall queues a call that came from another node.
func (n *Node) deliverCall(l *remoteNode, s *transport.Signal, q *Self, co *sched.Coro) {
	b := &s.Body
	if q == nil {
		// Erlang's callers learn it by their monitor; Banyan's by this.
		if l.banyan.Load() {
			l.control(replySignal(b.From, b.Tag, b.TagTerm, nil, undelivered(ErrNoProcess)))
		}
		return
	}
	var e envelope
	var err error
	switch {
	case l.refuses():
		err = ErrNodeBusy
	case misses(b, q):
		err = ErrNotUnderstood
	case q.plain != nil:
		e = infoEnvelope(Request{b.From, b.Value, b.TagTerm, b.Tag})
		e.size = sizeOfAny(&b.Value)
	default:
		e = callFrom(l, b, q)
	}
	if err == nil {
		if _, err = q.enqueue(&e, co, false); err == nil {
			return
		}
		// A call may fail for its size alone. A notice would also stop the small ones.
		if err != ErrNoProcess && !q.hasCapacity() {
			l.pushBack(q, addressOf(s), err)
		}
	}
	l.control(replySignal(b.From, b.Tag, b.TagTerm, nil, undelivered(err)))
}

// misses reports whether a message was decoded for a server of another type than q: the name that it was sent to has
// changed hands since.
func misses(b *transport.Body, q *Self) bool {
	return b.Type != nil && !recordOf(b.Type).isFor(q.kind.server)
}

// sizeOfAny is what a value counts in a mailbox.
func sizeOfAny(v *any) uint32 { return uint32(min(anyPayload().plan.Size(unsafe.Pointer(v)), 1<<31)) }

// callFrom is a call that came from another node, for a server.
func callFrom(l *remoteNode, b *transport.Body, q *Self) envelope {
	c := &call{node: l.n, remote: &remoteCaller{l: l, callee: q.pid, from: b.From, tag: b.Tag, term: b.TagTerm}}
	rec := callRecord[Foreign, any, Ask[any]]()
	if c.remote.untyped = b.Type == nil; b.Type != nil {
		rec = recordOf(b.Type)
		c.query.ptr = rec.msg.address(b.Value)
	} else {
		c.query.ptr = unsafe.Pointer(&Ask[any]{b.Value})
	}
	gen := c.begin(rec, 0)
	if b.Timeout > 0 { // not through begin, which would wake the sweeper
		c.deadline.Store(l.n.in(b.Timeout))
	}
	c.load = Load{}
	c.asks, c.stamp, c.note = b.Asks, b.Stamp, q.annotate(rec, carry.Set(b.Carried))
	return callEnvelope(c, gen, uint32(min(rec.msg.plan.Size(c.query.ptr), 1<<31))+uint32(len(b.Carried)))
}
