// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
)

// OnLateCast registers f to be called for each cast from another node whose target process has exited. Such casts
// are otherwise dropped without notice, even to the sender. m is the message: a value of its Go type, or a generic
// term if the type can no longer be determined.
//
// f runs on the goroutine that reads the connection, so it must not block. A node has one such function, and a
// later call replaces it. Call remove to unregister f.
func (n *Node) OnLateCast(f func(to PID, m any)) (remove func()) {
	return n.onLateCast(func(to PID, m any, _ carry.Set) {
		if late, ok := m.(hint.Late); ok {
			m = late.Term
		}
		f(to, m)
	})
}

func (n *Node) onLateCast(f turn.LateFunc) (remove func()) {
	n.lateCast.Store(&f)
	return func() { n.lateCast.CompareAndSwap(&f, nil) }
}

// tellLate tells of a message that found nobody.
func (n *Node) tellLate(s *transport.Signal) {
	f := n.lateCast.Load()
	if f == nil || s.Op != transport.OpSend || s.Body.Kind != transport.BodyCast {
		return
	}
	m := s.Body.Value
	if s.Body.Type != nil {
		m = reflect.ValueOf(m).Elem().Interface()
	} else if into, ok := s.Body.TagTerm.(hint.Deferred); ok {
		m = hint.Late{Term: m, Into: into}
	}
	(*f)(s.To, m, carry.Set(s.Body.Carried))
}
