// SPDX-License-Identifier: Apache-2.0

package banyan

import "github.com/banyan-go/banyan/internal/transport"

// arrivalHandler handles casts from other nodes to one server on the goroutine that has read them.
type arrivalHandler struct {
	to   *Self
	take func(message any) bool
}

// OnArrival offers each registered cast from another node to take, before it enters the mailbox of p. If take returns
// true, p does not get the cast. Such a cast does not wait for a turn, and may overtake earlier ones.
//
// The readers of all connections call take concurrently, so it must not block. A node has one such function, and a
// later call replaces it.
func (internals) OnArrival(p *Self, take func(message any) bool) (remove func()) {
	a := &arrivalHandler{to: p, take: take}
	p.node.onArrival.Store(a)
	return func() { p.node.onArrival.CompareAndSwap(a, nil) }
}

// takenOnArrival reports whether a message for q has been handled.
func (n *Node) takenOnArrival(q *Self, b *transport.Body) bool {
	a := n.onArrival.Load()
	return a != nil && a.to == q && b.Kind == transport.BodyCast && b.Type != nil && a.take(b.Value)
}
