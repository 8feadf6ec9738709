// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/typereg"
)

// TermExceeds reports whether the Erlang term of v certainly has more than limit bytes, without encoding it. A term can
// be far smaller than the stored form, because a tuple has no field names.
func TermExceeds(v reflect.Value, limit int) bool {
	b := termBudget{left: limit}
	b.spend(v, 0)
	return b.left < 0
}

// termBudget subtracts a lower bound of the size of terms: a byte for each, and the content of strings and binaries.
type termBudget struct{ left int }

func (b *termBudget) spend(v reflect.Value, depth int) {
	if depth == cycleDepth || !v.IsValid() || hasOwnTerm(v.Type()) {
		b.left--
		return
	}
	if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		b.spend(v.Elem(), depth+1)
		return
	}
	b.left--
	switch v.Kind() {
	case reflect.String:
		b.left -= v.Len()
	case reflect.Slice, reflect.Array:
		b.list(v, depth+1)
	case reflect.Map:
		b.mapping(v, depth+1)
	case reflect.Struct:
		b.fields(v, depth+1)
	}
}

func (b *termBudget) list(v reflect.Value, depth int) {
	if v.Len() > b.left || v.Type().Elem().Kind() == reflect.Uint8 {
		b.left -= v.Len()
		return
	}
	for i := 0; i < v.Len() && b.left >= 0; i++ {
		b.spend(v.Index(i), depth)
	}
}

func (b *termBudget) mapping(v reflect.Value, depth int) {
	key := reflect.New(v.Type().Key()).Elem()
	elem := reflect.New(v.Type().Elem()).Elem()
	for it := v.MapRange(); b.left >= 0 && it.Next(); {
		key.SetIterKey(it)
		elem.SetIterValue(it)
		b.spend(key, depth)
		b.spend(elem, depth)
	}
}

// fields skips those that may be omitted, shadowed or represented in another way.
func (b *termBudget) fields(v reflect.Value, depth int) {
	for i := 0; i < v.NumField() && b.left >= 0; i++ {
		f := v.Type().Field(i)
		plain := f.IsExported() && !f.Anonymous && typereg.Travels(f) && !excluded(f) && options(&f) == ""
		if plain && !v.Field(i).IsZero() {
			b.spend(v.Field(i), depth)
		}
	}
}

var termMethods = []reflect.Type{
	reflect.TypeFor[etf.TermMarshaler](),
	reflect.TypeFor[encoding.TextMarshaler](),
	reflect.TypeFor[encoding.BinaryMarshaler](),
	reflect.TypeFor[json.Marshaler](),
	reflect.TypeFor[error](),
}

// hasOwnTerm reports whether methods may decide the term of t, so that its content says nothing about the size.
func hasOwnTerm(t reflect.Type) bool {
	isStruct := t.Kind() == reflect.Struct
	if !isStruct && t.PkgPath() == "" {
		return false
	}
	return slices.ContainsFunc(termMethods, reflect.PointerTo(t).Implements) || isStruct && protomsg.Is(t)
}
