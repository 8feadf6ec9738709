// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/typereg"
)

// remoteTable holds the links to other nodes.
type remoteTable struct {
	nodes   atomic.Pointer[map[Atom]*remoteNode] // copy on write
	version atomic.Uint64                        // changes after nodes, and what is known of them

	mu     sync.Mutex       // guards the writing of nodes
	wanted map[Atom]*wanted // guarded by mu; what waits for a link that is being made
	calls  sync.Map         // Reference to *pendingReply: calls in flight to other nodes
}

// remoteNode is one live link, with all that has to end when it breaks.
type remoteNode struct {
	transport.Peer
	n        *Node
	name     Atom         // of the Peer
	outsider PID          // of n
	banyan   atomic.Bool  // the peer said that it is one of us
	version  atomic.Int32 // of the protocol, from its hello
	since    int64        // on the node's clock

	flowControl atomic.Bool // both nodes have protocol.FlowControl
	inflow      inflow
	outflow     outflow

	greeting  greeting
	abandoned abandonedCalls

	release       atomic.Int32 // of OTP; 0: not asked yet, -1: the peer does not say. See remote_release.go
	askingRelease atomic.Int32 // goroutines that wait for it

	draining atomic.Bool // the peer said that it is about to leave

	mu       sync.Mutex
	gone     bool
	links    map[linkEnds]struct{}
	monitors map[Reference]*Self // of our processes, on that node
	watched  map[Reference]*Self // our processes that its processes watch
	calls    map[Reference]*pendingReply
	spawns   map[Reference]*spawning
	backlog  backlog
	room     roomWaits
	deferred deferredCalls
	waiting  atomic.Bool       // backlog is not empty; written under mu
	full     map[PID]time.Time // processes there whose mailbox was full, until when that is believed
	anyFull  atomic.Bool       // full is not empty; written under mu
	told     map[PID]time.Time // of our own full mailboxes, when the peer was told
}

type linkEnds struct{ here, there PID }

// pendingReply is a call that waits for its reply from another node.
type pendingReply struct {
	c     *call
	gen   uint32
	rec   *record
	l     *remoteNode
	watch watch // monitored there, if pid.Node is set
}

func (t *remoteTable) get(node Atom) *remoteNode {
	if m := t.nodes.Load(); m != nil {
		return (*m)[node]
	}
	return nil
}

// of finds a link by its transport's side.
func (t *remoteTable) of(peer transport.Peer) *remoteNode {
	if l := t.get(peer.Node()); l != nil && l.Peer == peer {
		return l
	}
	return nil
}

// lost reports whether the link is gone. It takes no lock.
func (l *remoteNode) lost() bool { return l.n.remotes.get(l.Node()) != l }

func (t *remoteTable) up(n *Node, peer transport.Peer) {
	l := &remoteNode{Peer: peer, n: n, links: map[linkEnds]struct{}{}, monitors: map[Reference]*Self{},
		watched: map[Reference]*Self{}, calls: map[Reference]*pendingReply{}, spawns: map[Reference]*spawning{},
		full: map[PID]time.Time{}, told: map[PID]time.Time{}}
	l.name, l.outsider, l.since = peer.Node(), n.outsider(), n.sched.Exact()
	l.greeting.init(peer)
	if old := t.get(peer.Node()); old != nil {
		t.down(n, old.Peer)
	}
	protocol.RefusalsOf(n).Forget(string(l.name)) // this may be a new build
	n.newLinks.call(logqueue.Of(n))
	l.greet() // first of all
	t.mu.Lock()
	t.fulfil(l)
	t.changeLocked(func(m map[Atom]*remoteNode) { m[peer.Node()] = l }) // now others find the link
	t.mu.Unlock()
	n.nodeEvent(peer, true)
}

func (t *remoteTable) change(f func(map[Atom]*remoteNode)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changeLocked(f)
}

func (t *remoteTable) changeLocked(f func(map[Atom]*remoteNode)) {
	m := map[Atom]*remoteNode{}
	if old := t.nodes.Load(); old != nil {
		for k, v := range *old {
			m[k] = v
		}
	}
	f(m)
	t.nodes.Store(&m)
	t.version.Add(1)
}

// down ends all that went across a link, each thing once.
func (t *remoteTable) down(n *Node, peer transport.Peer) {
	l := t.of(peer)
	if l == nil {
		return
	}
	t.change(func(m map[Atom]*remoteNode) {
		if m[peer.Node()] == l {
			delete(m, peer.Node())
		}
	})
	l.mu.Lock()
	l.gone = true
	links, monitors, watched, calls, spawns, behind := l.links, l.monitors, l.watched, l.calls, l.spawns, l.room.behind
	l.links, l.monitors, l.watched, l.calls, l.spawns, l.backlog = nil, nil, nil, nil, nil, backlog{}
	l.room.behind = nil
	l.waiting.Store(false) // who waits for room is to hear that the link is gone
	l.mu.Unlock()
	wakeRoom(behind)
	l.inflow.close()
	l.outflow.close()
	l.greeting.settle()
	for ref, pr := range calls {
		t.calls.Delete(ref)
		pr.fail(&ProcessError{Reason: ErrNoConnection, Delivered: true}) // nobody knows, so it may have been
	}
	for _, s := range spawns {
		s.report(PID{}, n.lossOf(l.name))
	}
	for e := range links {
		if p := n.procs.get(e.here); p != nil {
			p.receiveExit(e.there, ErrNoConnection, exitLink)
		}
	}
	for ref, p := range monitors {
		p.receiveDown(ref, PID{}, ErrNoConnection)
	}
	for ref, p := range watched {
		p.unwatchedBy(ref)
	}
	n.nodeEvent(peer, false)
}

// fail ends a call that will not be answered. Whoever takes it from the tables first calls it.
func (pr *pendingReply) fail(err error) {
	if pr.c.claim(pr.gen) {
		pr.c.err = err
		pr.c.finish(pr.gen, nil)
	}
}

// link gives the link to a node, and connects if there is none: until that time on the node's clock; 0: as long as ctx allows.
func (n *Node) link(ctx context.Context, from caller, node Atom, until int64) (*remoteNode, error) {
	if l := n.remotes.get(node); l != nil {
		if from.self != nil && from.self.dead.Load() { // asked when the link is known: see BeforeLink
			return nil, ErrKilled
		}
		return l, nil
	}
	if noConnect(ctx) {
		return nil, ErrNoConnection
	}
	if n.cfg.transport == nil {
		return nil, errNoTransport(node)
	}
	if until == 0 {
		until = n.endOf(ctx)
	}
	if err := n.connect(ctx, from, node, until); err != nil {
		if until != 0 && n.sched.Exact() >= until || errors.Is(err, context.DeadlineExceeded) { // connect may have a bound of its own
			return nil, fmt.Errorf("%w: %w", ErrTimeout, err)
		}
		return nil, err
	}
	if l := n.remotes.get(node); l != nil {
		if from.self != nil && from.self.dead.Load() {
			return nil, ErrKilled
		}
		return l, nil
	}
	return nil, n.lossOf(node)
}

func errNoTransport(node Atom) error {
	return fmt.Errorf("%w to %s: this node was started without a transport", ErrNoConnection, node)
}

// endOf is when ctx ends, on the node's clock; 0: never. Unlike Done it knows of Within.
func (n *Node) endOf(ctx context.Context) int64 {
	if t, ok := ctx.Deadline(); ok {
		return max(n.sched.At(t), 1)
	}
	return 0
}

// connect makes a link. A process that wants it gives its worker away meanwhile, and has a bound in any case.
func (n *Node) connect(ctx context.Context, from caller, node Atom, until int64) error {
	if from.self != nil && (until == 0 || from.is(ctx)) { // the call that it serves may have all the time in the world
		most := n.in(n.cfg.callTimeout)
		if until == 0 || most < until {
			until = most
		}
	}
	wide := ctx
	if from.is(ctx) {
		wide = n.Context(context.Background()) // the process's end comes by a signal
	}
	if until != 0 {
		var cancel context.CancelFunc
		wide, cancel = context.WithDeadline(wide, n.sched.Time(until))
		defer cancel()
	}
	if from.self == nil {
		_, err := n.cfg.transport.Peer(wide, node)
		return err
	}
	w := newWaiter(from)
	result := make(chan error, 1)
	started := n.goroutines.start(func() {
		_, err := n.cfg.transport.Peer(wide, node)
		result <- err
		w.wake(nil)
	})
	if !started {
		return ErrNodeStopped
	}
	if err := w.waitInterruptibly(from); err != nil {
		return err
	}
	return <-result
}

// send puts a message onto the link, and waits for room if there is none, as link does for a connection. With
// timed, a call carries its deadline.
func (l *remoteNode) send(ctx context.Context, from caller, s *transport.Signal, until int64, timed bool) error {
	return l.sendSized(ctx, from, s, until, timed, 0)
}

// sendSized is send under flow control. size is the result of flowSize.
func (l *remoteNode) sendSized(ctx context.Context, from caller, s *transport.Signal, until int64, timed bool, size int64) error {
	s.MayWait = from.is(ctx) || !noWait(ctx)
	for {
		if timed && s.Body.Kind == transport.BodyCall && until != 0 && l.banyan.Load() {
			s.Body.Timeout = l.n.timeLeft(until)
		}
		err := l.tryFlow(s, size)
		awaitsAck := err == errAwaitsAck
		if awaitsAck {
			err = ErrLinkFull
		}
		if err == ErrNoConnection {
			return l.n.lossOf(l.name)
		}
		if err != ErrLinkFull || !s.MayWait {
			return err
		}
		if err := ctx.Err(); err != nil && !from.is(ctx) {
			return err
		}
		if until == 0 {
			until = l.n.endOf(ctx)
		}
		if err := l.awaitRoom(ctx, from, until, awaitsAck); err != nil {
			return err
		}
	}
}

// awaitRoom waits until there may be room: in the window of flow control if inWindow, and otherwise in the buffer.
func (l *remoteNode) awaitRoom(ctx context.Context, from caller, until int64, inWindow bool) error {
	w := newWaiter(from)
	if until != 0 {
		left := time.Duration(until - l.n.sched.Exact())
		if left <= 0 {
			return ErrTimeout
		}
		timer := time.AfterFunc(left, func() { w.wake(nil) })
		defer timer.Stop()
	}
	when := l.whenRoom
	if inWindow {
		when = l.outflow.whenAcked
	}
	defer when(func() { w.wake(nil) })()
	if !from.is(ctx) && ctx.Done() != nil {
		stop := context.AfterFunc(ctx, func() { w.wake(nil) })
		defer stop()
	}
	return w.waitInterruptibly(from)
}

// trySend keeps messages behind signals that wait in the backlog.
func (l *remoteNode) trySend(s *transport.Signal) error {
	if l.waiting.Load() {
		return ErrLinkFull
	}
	return l.Peer.Send(s)
}

// sendTerm sends a message or exit signal to another node, connecting if need be.
func (n *Node) sendTerm(ctx context.Context, from caller, s *transport.Signal) error {
	return n.sendTyped(ctx, from, s, nil)
}

// sendTyped implements sendTerm. cast describes the value if that is a cast, and is otherwise nil.
func (n *Node) sendTyped(ctx context.Context, from caller, s *transport.Signal, cast *record) error {
	if from.self != nil {
		if from.self.dead.Load() {
			return ErrKilled
		}
		from.self.sent++
		if s.From.IsZero() {
			s.From = from.self.pid
		}
	} else if s.From.IsZero() {
		s.From = n.senderPID(ctx)
	}
	l, err := n.link(ctx, from, s.To.Node, 0)
	if err == nil && !l.greeting.known.Load() && s.Op <= transport.OpSendAlias {
		err = l.awaitHints(ctx, from, s.Body.Value, s.Body.Typed, 0)
	}
	if err == nil && s.Body.Carried != "" {
		var carried carry.Set
		carried, err = l.carries(from, carry.Set(s.Body.Carried))
		s.Body.Carried = string(carried)
	}
	if err == nil {
		if l.isFull(s.To) {
			err = ErrMailboxFull
		} else {
			err = l.sendSized(ctx, from, s, 0, false, l.flowSize(s, cast))
		}
	}
	if err != nil {
		return &OpError{Op: "send", To: s.To.String(), What: string(s.Name), Err: undelivered(err)}
	}
	return nil
}

// sendValue sends a message of any type to another node, connecting if need be.
func (n *Node) sendValue(ctx context.Context, from caller, op transport.Op, to PID, name Atom, m any) error {
	s := signals.Get().(*transport.Signal)
	s.Op, s.To, s.Name, s.Body.Value = op, to, name, m
	err := n.sendTerm(ctx, from, s)
	*s = transport.Signal{}
	signals.Put(s)
	return err
}

// outsider is the pid in whose name goroutines that are no process send.
func (n *Node) outsider() PID { return PID{Node: n.name, ID: 1, Creation: n.creation} }

// castRemote sends a note to another node. m is a pointer to it.
func castRemote(ctx context.Context, h *handle, rec *record, m any, carried carry.Set) error {
	if h.pid.Node == h.node.name {
		return ErrNoProcess // of this node, and dead when the handle was made
	}
	if rec.wire.Load() == nil {
		return notRegistered("RegisterCast", rec)
	}
	from := callerOf(ctx)
	s := signals.Get().(*transport.Signal)
	s.Op, s.To, s.Name = transport.OpSend, h.pid, h.atom()
	s.Body.Kind, s.Body.Value, s.Body.Typed, s.Body.Carried = transport.BodyCast, m, true, string(carried)
	if h.name != nil {
		s.Op = transport.OpSendName
	}
	err := h.node.sendTyped(ctx, from, s, rec)
	*s = transport.Signal{}
	signals.Put(s)
	return err
}

// signals holds signals to use again: a transport keeps none, and they are large.
var signals = sync.Pool{New: func() any { return new(transport.Signal) }}

func notRegistered(fn string, rec *record) error {
	return fmt.Errorf("%w: call banyan.%s[%s](%q) at start-up, on all nodes", ErrNotRegistered, fn, rec.name,
		suggestedName(rec.msg.typ))
}

// replyTravels is an error if the reply could not come from another node: then the call is not to be handled there.
func (r *record) replyTravels() error {
	if r.replyFits.Load() {
		return nil
	}
	if err := typereg.CanTravel(r.reply.typ); err != nil {
		return fmt.Errorf("%w: the reply to %s: %w", ErrNotRegistered, r.name, err)
	}
	r.replyFits.Store(true)
	return nil
}

// sendRemote sends the call to another node and notes that it waits for a reply.
func (c *call) sendRemote(ctx context.Context, h *handle, from caller, gen uint32) error {
	n := h.node
	if h.pid.Node == n.name {
		return ErrNoProcess // of this node, and dead when the handle was made
	}
	if c.rec.wire.Load() == nil {
		return notRegistered("RegisterCall", c.rec)
	}
	if err := c.rec.replyTravels(); err != nil {
		return err
	}
	if from.self != nil && from.self.dead.Load() {
		return ErrKilled
	}
	until := c.deadline.Load() // of connecting, room and reply together
	l, err := n.link(ctx, from, h.pid.Node, until)
	if err != nil {
		return err
	}
	if l.isFull(h.pid) {
		return ErrMailboxFull
	}
	system := c.rec == systemRecord()
	if !system && l.outflow.anyFull.Load() { // a system message passes the limits of a mailbox
		if err := l.refusal(h.remoteAddress()); err != nil {
			return err
		}
	}
	value := c.rec.msg.pointerIn(&c.query)
	if !l.greeting.known.Load() {
		if err = l.awaitHints(ctx, from, value, true, until); err == nil && !noWait(ctx) && !c.rec.foreign {
			err = l.awaitGreeting(ctx, from, until, helloTime) // so that the deadline travels
		}
		if err != nil {
			return err
		}
	}
	carried, err := l.carries(from, c.note.carried)
	if err != nil {
		return err
	}
	ref := n.newRef()
	if c.rec.foreign && c.rec.reply.typ.Kind() == reflect.Interface {
		ref.Words[2] |= wantsReplyType
	}
	pr := &pendingReply{c: c, gen: gen, rec: c.rec, l: l}
	c.pending = pr
	if !l.banyan.Load() || system { // a Banyan node says itself when the callee of a call is gone
		pr.watch = watch{pid: h.pid, name: h.atom()}
	}
	if err := l.expect(ref, pr); err != nil {
		return err
	}
	pid := n.outsider()
	if from.self != nil {
		pid = from.self.pid
		from.self.sent++
	}
	if pr.watch.pid.Node != "" {
		l.control(&transport.Signal{Op: transport.OpMonitor, From: pid, To: h.pid, Name: h.atom(), Ref: ref})
	}
	s := signals.Get().(*transport.Signal)
	s.Op, s.From, s.To, s.Name = transport.OpSend, pid, h.pid, h.atom()
	s.Body = transport.Body{Kind: transport.BodyCall, Value: value, Typed: true, Tag: ref, From: pid, Asks: c.asks && l.banyan.Load(), Stamp: c.stamp,
		Carried: string(carried)}
	if system {
		s.Body.Kind = transport.BodySystem
	}
	if h.name != nil {
		s.Op = transport.OpSendName
	}
	err = l.send(ctx, from, s, until, pr.watch.name == "" || system) // see holdCall
	*s = transport.Signal{}
	signals.Put(s)
	if err != nil {
		l.n.remotes.takeRef(ref)
	}
	return err
}

// expect enters a call into the tables; the end of the link will end it.
func (l *remoteNode) expect(ref Reference, pr *pendingReply) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone {
		return l.n.lossOf(l.name)
	}
	l.calls[ref] = pr
	l.n.remotes.calls.Store(ref, pr)
	pr.c.ref = ref
	return nil
}

// pendingReply finds the call that waits for a reply.
func (t *remoteTable) pendingReply(ref Reference) (transport.ReplyType, bool) {
	v, ok := t.calls.Load(ref)
	if !ok {
		return transport.ReplyType{}, false
	}
	pr := v.(*pendingReply)
	return transport.ReplyType{Type: pr.rec.reply.typ, Raw: pr.rec == callRecord[Foreign, any, Ask[any]](),
		Term: pr.rec == systemRecord(), Tag: ref}, true
}

// takeRef removes a call from the tables; only one gets it.
func (t *remoteTable) takeRef(ref Reference) *pendingReply {
	v, ok := t.calls.LoadAndDelete(ref)
	if !ok {
		return nil
	}
	pr := v.(*pendingReply)
	l := pr.l
	l.mu.Lock()
	delete(l.calls, ref)
	l.mu.Unlock()
	if pr.watch.pid.Node != "" {
		l.control(&transport.Signal{Op: transport.OpDemonitor, From: l.n.outsider(), To: pr.watch.pid, Name: pr.watch.name, Ref: ref})
	}
	return pr
}

// remoteCaller is where the reply of a call from another node goes.
type remoteCaller struct {
	l      *remoteNode
	callee PID // replies keep their order with the callee's other messages
	from   PID
	tag    Reference
	term   any // a foreign caller's tag, echoed unread

	untyped bool // TermCall serves the call
}

// answer sends the reply, once. r points to the reply value. load is what the callee tells of itself. It is not read
// from c here: the handler of a server that was killed may still write to that.
func (rc *remoteCaller) answer(c *call, gen uint32, r any, err error, load Load) {
	rc.l.deferred.take(rc.tag)
	if !c.end(gen, callDone, nil) {
		return
	}
	// An Erlang caller hears of the callee's end by its monitor, as an exit; a reply would be a result.
	if pe, ok := err.(*ProcessError); ok && pe.PID == rc.callee && !rc.l.banyan.Load() {
		return
	}
	if v, ok := r.(*any); ok && v != nil && rc.untyped { //lint:any the reply of TermCall
		r = bareTerm(*v)
	} else if rc.tag.Words[2]&wantsReplyType != 0 && r != nil && err == nil && rc.l.keepsTypes() {
		r = bareTerm(reflect.ValueOf(r).Elem().Interface())
	}
	s := replySignal(rc.from, rc.tag, rc.term, r, err)
	if _, ok := err.(*notDelivered); !ok { // that is the node's own word, and has no sender: see ReplyType
		s.From = rc.callee
	}
	s.Body.Load = load
	rc.l.control(s)
}

// bareTerm returns a pointer to a message that is encoded as the plain message v.
func bareTerm(v any) *Tell { return &Tell{v} } //lint:any a term

// replySignal is a reply: to the alias if the tag is one of ours or [alias|Ref], else to the caller's pid.
func replySignal(to PID, tag Reference, term any, value any, err error) *transport.Signal {
	s := &transport.Signal{Op: transport.OpSend, To: to, Body: transport.Body{Kind: transport.BodyReply, Value: value, Typed: value != nil && err == nil, Tag: tag, TagTerm: term, Err: err}}
	if !tag.IsZero() && term == nil {
		s.Op, s.Ref = transport.OpSendAlias, tag
	}
	return s
}

// tellFull is pushBack without flow control. It notifies a Banyan node at most every 50 ms for each process.
func (l *remoteNode) tellFull(pid PID) {
	if !l.banyan.Load() {
		return
	}
	now := time.Now()
	l.mu.Lock()
	if now.Sub(l.told[pid]) < fullFor/2 {
		l.mu.Unlock()
		return
	}
	if len(l.told) > 1000 {
		clear(l.told)
	}
	l.told[pid] = now
	l.mu.Unlock()
	m := mailboxFull{pid}
	l.control(kernelSignal(l, &m))
}

const fullFor = 100 * time.Millisecond // how long a peer's word that a mailbox is full is believed

func (l *remoteNode) isFull(pid PID) bool {
	if !l.anyFull.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	until, ok := l.full[pid]
	if !ok {
		return false
	}
	if time.Now().After(until) {
		delete(l.full, pid)
		l.anyFull.Store(len(l.full) > 0)
		return false
	}
	return true
}

// Nodes lists the nodes that this one has a link to, hidden ones too.
func (n *Node) Nodes() []Atom { return n.remotes.list(func(transport.Peer) bool { return true }) }

// VisibleNodes lists the nodes that this one has a link to which is not hidden, see Peer.Hidden.
func (n *Node) VisibleNodes() []Atom {
	return n.remotes.list(func(p transport.Peer) bool { return !p.Hidden() })
}

// BanyanNodes lists the nodes that this one has a link to which have said that they are Banyan too. They do so a moment after
// the link is up.
func (n *Node) BanyanNodes() []Atom {
	return n.remotes.list(func(p transport.Peer) bool {
		l := n.remotes.of(p)
		return l != nil && l.banyan.Load()
	})
}

func (t *remoteTable) list(want func(transport.Peer) bool) []Atom {
	var list []Atom
	if m := t.nodes.Load(); m != nil {
		for name, l := range *m {
			if want(l.Peer) {
				list = append(list, name)
			}
		}
	}
	return list
}

// Connect makes a link to a node, if there is none.
func (n *Node) Connect(ctx context.Context, node Atom) error {
	if node == n.name {
		return nil
	}
	_, err := n.link(n.Context(ctx), caller{node: n}, node, 0)
	return err
}

// Disconnect ends the link to a node; it reports whether there was one.
func (n *Node) Disconnect(node Atom) bool {
	l := n.remotes.get(node)
	if l == nil {
		return false
	}
	l.Peer.Disconnect(ErrNormal)
	return true
}
