// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
)

// A call from another node may be addressed to the name of a server that package place starts on demand. The runtime
// decodes it for that server, and gives it to the node's [turn.Waker] until the server runs.

func (n *Node) onDormant(w turn.Waker) (remove func()) {
	n.waker.Store(&w)
	return func() { n.waker.CompareAndSwap(&w, nil) }
}

// dormant returns the waker and the type of state if a signal is for such a server. q is its addressee, or nil.
func (n *Node) dormant(s *transport.Signal, q *Self) (turn.Waker, reflect.Type) {
	if s.Name == "" || s.Body.Kind != transport.BodyCall || q != nil && q.starting.Load() == nil {
		return nil, nil
	}
	w := n.waker.Load()
	if w == nil {
		return nil, nil
	}
	return *w, (*w).State(s.Name)
}

// heldCall implements turn.HeldCall.
type heldCall struct {
	l     *remoteNode
	s     transport.Signal
	until int64 // on the node's clock
	over  atomic.Bool
}

// holdCall reports whether a waker has taken a call. It takes none without a timeout: that caller may have a monitor
// on the name, from which it has learned that the call was not delivered.
func (n *Node) holdCall(l *remoteNode, s *transport.Signal, q *Self) bool {
	if s.Body.Type == nil || s.Body.Timeout <= 0 {
		return false
	}
	w, state := n.dormant(s, q)
	if !recordOf(s.Body.Type).isFor(state) {
		return false
	}
	w.Wake(s.Name, &heldCall{l: l, s: *s, until: n.in(s.Body.Timeout)})
	return true
}

func (c *heldCall) Query() turn.Query { return recordOf(c.s.Body.Type).query(c.s.Body.Stamp) }

func (r *record) query(stamp string) turn.Query {
	return turn.Query{Type: r.name, MayBeReadOnly: r.mayBeReadOnly, Stamp: stamp}
}

// exposure is what code has learned of a server with a gate.
type exposure uint8

const (
	nameExposed exposure = 1 << iota
	pidExposed
)

// expose must be called without mu.
func (p *Self) expose(what exposure) {
	if p.hooks&hookGate == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.ext; r != nil {
		r.exposed |= what
	}
}

// takeExposed implements internals.TakeExposed.
func (p *Self) takeExposed() (was bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.ext; r != nil {
		was, r.exposed = r.exposed != 0, 0
	}
	return was
}

func (c *heldCall) Deliver(to PID) {
	if !c.over.Swap(true) {
		n := c.l.n
		c.s.Body.Timeout = n.timeLeft(c.until)
		n.deliverCall(c.l, &c.s, n.procs.get(to), nil)
	}
}

func (c *heldCall) Return() {
	if !c.over.Swap(true) {
		c.l.n.deliverCall(c.l, &c.s, nil, nil)
	}
}

// entangled implements internals.Entangled.
func (p *Self) entangled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.ext
	return r != nil && (r.exposed&pidExposed != 0 || len(r.names) > 1 || len(r.links)+len(r.monitors)+len(r.nodes) > 0)
}

// inert implements turn.Runtime.Inert.
func (p *Self) inert() bool {
	if _, terminates := p.state.(Terminator); terminates || p.behaved || p.sent > 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.related()
	for range r.eachWatcher {
		return false
	}
	return r.life == nil && len(r.names) <= 1 &&
		len(r.links)+len(r.monitors)+len(r.timers)+len(r.tickets)+len(r.aliases)+len(r.nodes) == 0
}
