// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
)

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
