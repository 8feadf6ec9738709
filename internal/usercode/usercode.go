// SPDX-License-Identifier: Apache-2.0

package usercode

import (
	"encoding"
	"reflect"
	"slices"
	"sync"
	"time"
)

// marshalers are the methods that package etf calls. A type that has one usually has its counterpart for decoding.
var marshalers = []reflect.Type{
	reflect.TypeFor[interface{ MarshalTerm() (any, error) }](),
	reflect.TypeFor[interface{ UnmarshalTerm(_, _ any) error }](),
	reflect.TypeFor[interface{ MarshalJSON() ([]byte, error) }](),
	reflect.TypeFor[encoding.TextMarshaler](),
	reflect.TypeFor[encoding.BinaryMarshaler](),
}

// Use says whether the encoding of a type's values calls users' methods.
type Use uint8

// The uses, in rising order.
const (
	Never Use = iota
	Maybe     // it has an interface, such as an error
	Declared
)

var known sync.Map // reflect.Type to Use

// In returns the use of a type. It is Never for nil.
func In(t reflect.Type) Use {
	if t == nil {
		return Never
	}
	if use, ok := known.Load(t); ok {
		return use.(Use)
	}
	use := search(t, map[reflect.Type]bool{})
	known.Store(t, use)
	return use
}

func search(t reflect.Type, seen map[reflect.Type]bool) (use Use) {
	if seen[t] || t == reflect.TypeFor[time.Time]() {
		return Never
	}
	seen[t] = true
	if slices.ContainsFunc(marshalers, reflect.PointerTo(t).Implements) {
		return Declared
	}
	switch t.Kind() {
	case reflect.Interface:
		return Maybe
	case reflect.Map:
		return max(search(t.Key(), seen), search(t.Elem(), seen))
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return search(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			use = max(use, search(field.Type, seen))
		}
	}
	return use
}
