// SPDX-License-Identifier: Apache-2.0

package banyan

// A plain message keeps its Go type on one node, and crosses to another as an Erlang term. Programs receive
// that term, so it cannot be replaced on arrival. Instead, a matcher that asks for the struct gets the struct, and the
// sender logs each type that a receiver may fail to recognize.

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/typereg"
)

// fromRecord converts a tuple or an atom to T, if T is registered as that record.
func fromRecord[T any](n *Node, m any) (value T, ok bool) {
	tag, isAtom := m.(Atom)
	if tuple, isTuple := m.(term.Tuple); isTuple && len(tuple) > 0 {
		tag, isAtom = tuple[0].(Atom)
	}
	if !isAtom {
		return value, false
	}
	name, form, _ := typereg.Name(reflect.TypeFor[T]())
	terms := typereg.Terms.Load()
	if form != typereg.Record || name != string(tag) || terms == nil {
		return value, false
	}
	converted := new(T)
	err := terms.Into(m, converted, n)
	return *converted, err == nil
}

// arrival says what becomes of a type in a plain message to another node.
type arrival struct {
	sent, arrives reflect.Type
	logged        atomic.Bool
	awaited       atomic.Bool // it has been sent to a peer that may turn out to be a Banyan node
}

// checkArrival logs, once for each type, that a Banyan node receives m as another type.
func (l *remoteNode) checkArrival(m any) {
	switch m.(type) {
	case nil, Atom, term.Tuple, int, []byte:
		return
	}
	if l.greeting.known.Load() && !l.banyan.Load() { // Erlang expects terms
		return
	}
	a := l.n.arrivalOf(m)
	switch {
	case a.sent == a.arrives || a.logged.Load():
	case l.banyan.Load():
		a.log(l.n)
	case a.awaited.CompareAndSwap(false, true):
		context.AfterFunc(l.greeting.done, func() {
			a.awaited.Store(false)
			if l.banyan.Load() {
				a.log(l.n)
			}
		})
	}
}

func (n *Node) arrivalOf(m any) *arrival {
	sent := reflect.TypeOf(m)
	if known, ok := n.arrivals.Load(sent); ok {
		return known.(*arrival)
	}
	a := &arrival{sent: sent, arrives: sent}
	var received any
	if terms := typereg.Terms.Load(); terms != nil && !isOwnMessage(sent) && terms.Into(m, &received, n) == nil {
		a.arrives = reflect.TypeOf(received)
	}
	known, _ := n.arrivals.LoadOrStore(sent, a)
	return known.(*arrival)
}

func (a *arrival) log(n *Node) {
	if a.logged.Swap(true) {
		return
	}
	remedy := `send a struct that is registered with a name such as "%ping"`
	switch name, form, _ := typereg.Name(a.sent); {
	case form == typereg.Record:
		remedy = fmt.Sprintf("register it as %q, or receive it with banyan.ReceiveOf; Info gets the tuple", "%"+name)
	case a.sent.Kind() == reflect.Pointer && a.sent.Elem() == a.arrives:
		remedy = "send the struct by value"
	}
	logqueue.Of(n).Warn("message arrives on other nodes as another type", "sent", a.sent.String(),
		"arrives", strings.Replace(fmt.Sprint(a.arrives), "term.", "etf.", 1), "remedy", remedy)
}
