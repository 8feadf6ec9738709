// SPDX-License-Identifier: Apache-2.0

package clone

import (
	"encoding"
	"reflect"
	"slices"
	"sync"
	"unsafe"
)

// This file decides when a copy may be omitted, or may replace a decoding. Both depend on methods of the user's types.

var (
	// marshalers are the methods that package etf may call to encode a value.
	marshalers = []reflect.Type{
		reflect.TypeFor[encoding.TextMarshaler](),
		reflect.TypeFor[encoding.BinaryMarshaler](),
		reflect.TypeFor[interface{ MarshalJSON() ([]byte, error) }](),
		reflect.TypeFor[interface{ MarshalTerm() (any, error) }](), //lint:any etf.TermMarshaler
	}
	// unmarshalers may build values whose pointers matter, such as those to interned constants.
	unmarshalers = []reflect.Type{
		reflect.TypeFor[encoding.TextUnmarshaler](),
		reflect.TypeFor[encoding.BinaryUnmarshaler](),
		reflect.TypeFor[interface{ UnmarshalJSON([]byte) error }](),
		reflect.TypeFor[interface{ GobDecode([]byte) error }](),
		reflect.TypeFor[interface{ UnmarshalTerm(any, any) error }](), //lint:any etf.TermUnmarshaler
		reflect.TypeFor[interface{ Restore(int, []byte) error }](),    // place.Restorer
	}
)

// hasPart reports whether f is true for the plan, or for that of a part that a copy replaces.
func (p *Plan) hasPart(f func(*Plan) bool) bool {
	below := map[*Plan]bool{p: true}
	p.visit(p, below)
	for q := range below {
		if f(q) {
			return true
		}
	}
	return false
}

// hasMethod reports whether the type has Clone, or one of these interfaces.
func (p *Plan) hasMethod(of []reflect.Type) bool {
	return p.class == byMethod || slices.ContainsFunc(of, reflect.PointerTo(p.typ).Implements)
}

func (p *Plan) linkMethods() {
	p.replacesDecoding = sync.OnceValue(p.mayReplaceDecoding)
	p.runsCode = !p.flat && p.hasPart(func(q *Plan) bool { return q.hasMethod(marshalers) })
	p.open = p.hasPart(func(q *Plan) bool { return q.class == iface })
}

// RunsCode reports whether copying and encoding *src would call the user's code for something that can be written. If
// not, a caller that encodes it at once needs no copy. It visits the value only if the type has interfaces.
func (p *Plan) RunsCode(src unsafe.Pointer) bool {
	if p.runsCode || !p.open {
		return p.runsCode
	}
	w := walks.Get().(*walk)
	p.extra(w, src)
	met := w.metCode
	w.release()
	return met
}

// OfDecoded returns the plan by which readers copy a value that was decoded once for all of them. It returns nil if
// such a copy might differ from what a reader would decode, or might share memory that it can change.
func OfDecoded(t reflect.Type) *Plan {
	p, err := Of(t)
	if err != nil || !p.replacesDecoding() {
		return nil
	}
	return p
}

func (p *Plan) mayReplaceDecoding() bool {
	if p.open || hasError(p.typ, map[reflect.Type]bool{}) {
		return false
	}
	// This also finds Clone methods. A shallow one would let a reader change the kept value.
	return p.flat || !p.hasPart(func(q *Plan) bool { return q.hasMethod(unmarshalers) })
}

// hasError reports whether a type has an error, or a pointer that implements it. A copy shares those, to keep their
// identity, but a reader may change what they point to.
func hasError(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Interface:
		return t == errorType
	case reflect.Pointer:
		return t.Implements(errorType) || hasError(t.Elem(), seen)
	case reflect.Slice, reflect.Array:
		return hasError(t.Elem(), seen)
	case reflect.Map:
		return hasError(t.Key(), seen) || hasError(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if hasError(f.Type, seen) {
				return true
			}
		}
	}
	return false
}
