// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/turn"
)

// OnLateCast has f told of casts from other nodes whose process has ended: nobody else hears of them, their senders
// neither. m is the message: a value of its type, or a term where that is not known any more. f is called by who reads
// from the link, so it must not wait. One f is told at a time: a later call of OnLateCast takes its place.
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
func (n *Node) tellLate(s *Signal) {
	f := n.lateCast.Load()
	if f == nil || s.Op != OpSend || s.Body.Kind != BodyCast {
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
