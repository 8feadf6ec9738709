// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

// kernelName is the process to which Banyan nodes send what only they understand. Erlang nodes have no such name, and
// drop it.
const kernelName Atom = "banyan"

// kernel is that process.
type kernel struct{ n *Node }

var registerKernel sync.Once

func newKernel(_ context.Context, self *Self) (*kernel, error) {
	registerKernel.Do(func() {
		RegisterCast[hello]("hello")
		RegisterCast[mailboxFull]("mailbox_full")
		RegisterCast[capacityNotice]("%capacity")
		RegisterCast[flowMark]("flow_mark")
		RegisterCast[flowAck]("flow_ack")
		RegisterCast[draining]("draining")
		RegisterCast[gaveUp]("gave_up")
		RegisterCast[cycleProbe]("%cycle_probe")
		RegisterCast[loadQuery]("%load_query")
		RegisterCast[loadReply]("%load_reply")
		RegisterCall[pollTrace]("%poll_trace")
		RegisterCall[waitersQuery]("%waiters")
	})
	return &kernel{self.Node()}, nil
}

// hello is the first message on a link between Banyan nodes. Who delivers it takes note at once, in the reader's order: what the
// peer sends right behind it is treated as a Banyan node's already.
type hello struct {
	Node    Atom
	Version int
}

// Cast is only what makes it a message.
func (hello) Cast(*kernel, *Self) error { return nil }

// greeted takes note of a hello, of a drain, and of a call that was given up; false if it is another message. A peer
// sends these only once, so they bypass the kernel's process, which may be restarting. So do queries for
// the load, their replies and the messages of flow control, which must not wait for a turn. t may be nil.
func (l *remoteNode) greeted(s *transport.Signal, t *readerTurns) bool {
	if s.Name != kernelName || s.Op != transport.OpSendName {
		return false
	}
	if l.handleLoad(&s.Body) || l.handleFlow(&s.Body, t) {
		return true
	}
	if m, ok := s.Body.Value.(*gaveUp); ok {
		l.abandoned.add(m.Call)
		l.forget(m.Call)
		return true
	}
	if m, ok := s.Body.Value.(*draining); ok {
		m.record(l.n)
		return true
	}
	m, ok := s.Body.Value.(*hello)
	if !ok {
		return false
	}
	if m.Version < protocol.Oldest {
		l.refuse(m.Version)
		return true
	}
	l.version.Store(int32(min(m.Version, math.MaxInt32)))
	l.flowControl.Store(min(m.Version, protocol.Of(l.n)) >= protocol.FlowControl)
	l.banyan.Store(true)
	l.n.remotes.version.Add(1)
	if f, ok := l.Peer.(transport.Friend); ok {
		f.Agreed(m.Version)
	}
	l.welcome()
	l.greeting.settle()
	return true
}

// mailboxFull tells a sending node without flow control that a process cannot take more for the moment.
type mailboxFull struct{ PID PID }

// Cast makes the next sends to that process fail at once.
func (m mailboxFull) Cast(k *kernel, _ *Self) error {
	l := k.n.remotes.get(m.PID.Node)
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.full != nil && len(l.full) < 10_000 {
		l.full[m.PID] = time.Now().Add(fullFor)
		l.anyFull.Store(true)
	}
	return nil
}

// kernelSignal is a cast to the peer's kernel. m is a pointer.
func kernelSignal(l *remoteNode, m any) *transport.Signal {
	return &transport.Signal{Op: transport.OpSendName, From: l.n.outsider(), To: PID{Node: l.Node()}, Name: kernelName,
		Body: transport.Body{Kind: transport.BodyCast, Value: m, Typed: true}}
}

func (l *remoteNode) greet() {
	m := hello{l.n.name, protocol.Of(l.n)}
	l.control(kernelSignal(l, &m))
}
