// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/typereg"
)

// fromRecord converts a tuple or an atom to T, if T is registered as that record. An Erlang node sends it so.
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
