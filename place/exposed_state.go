// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"reflect"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/typereg"
)

// stateView converts a state to a value that has an Erlang term. Package etf refuses what only the process uses, such
// as unexported fields and mutexes, and it does not know [Map].
type stateView struct {
	typ     reflect.Type
	convert func(reflect.Value) reflect.Value
}

// plainMap is a [Map] of any type.
type plainMap interface{ plain() reflect.Value }

func (m Map[K, V]) plain() reflect.Value { return reflect.ValueOf(maps.Collect(m.All())) }

// viewOf returns the view of a pointer to a state.
func viewOf(pointer reflect.Type) stateView {
	view, needed := structView(pointer.Elem(), true)
	if !needed { // it keeps the name under which it is registered
		return stateView{pointer.Elem(), func(v reflect.Value) reflect.Value { return v }}
	}
	return view
}

// of returns nil for a nil state.
func (v stateView) of(state any) any {
	pointer := reflect.ValueOf(state)
	if !pointer.IsValid() || pointer.IsNil() {
		return nil
	}
	return v.convert(pointer.Elem()).Interface()
}

// structView returns a struct with the stored fields of t, and whether that differs from t. Only the state and what it
// embeds can have fields of the process. Other structs with unexported fields are stored by their marshalers.
func structView(t reflect.Type, ofProcess bool) (view stateView, needed bool) {
	if t.Kind() != reflect.Struct || t.NumField() == 0 {
		return view, false
	}
	if t.Implements(reflect.TypeFor[plainMap]()) && !t.Field(0).Anonymous {
		plain := func(v reflect.Value) reflect.Value { return v.Interface().(plainMap).plain() }
		return stateView{plain(reflect.Zero(t)).Type(), plain}, true
	}
	var fields []reflect.StructField
	var values []func(reflect.Value) reflect.Value
	for f := range t.Fields() {
		embedded := f.Anonymous && f.Type.Kind() == reflect.Struct
		switch {
		case !typereg.Travels(f):
			continue
		case f.Tag.Get("place") == "-", f.Type == reflect.TypeFor[sync.Mutex](), f.Type == reflect.TypeFor[sync.RWMutex]():
			needed = true
			continue
		case !f.IsExported() && !embedded && !ofProcess:
			return view, false
		case !f.IsExported() && !embedded:
			needed = true
			continue
		}
		field := reflect.StructField{Name: exportedName(f.Name), Type: f.Type, Tag: f.Tag}
		value := func(v reflect.Value) reflect.Value { return v.Field(f.Index[0]) }
		if inner, differs := structView(f.Type, !f.IsExported()); differs || !f.IsExported() && inner.typ != nil {
			needed = needed || differs
			field.Type = inner.typ
			value = func(v reflect.Value) reflect.Value { return inner.convert(v.Field(f.Index[0])) }
		} else if !f.IsExported() { // an embedded struct without fields
			continue
		}
		fields = append(fields, field)
		values = append(values, value)
	}
	view.typ = reflect.StructOf(fields)
	view.convert = func(v reflect.Value) reflect.Value {
		out := reflect.New(view.typ).Elem()
		for i, value := range values {
			out.Field(i).Set(value(v))
		}
		return out
	}
	return view, needed
}

// exportedName is for an embedded struct, whose field has the name of its type.
func exportedName(name string) string {
	first, size := utf8.DecodeRuneInString(name)
	if upper := unicode.ToUpper(first); unicode.IsUpper(upper) {
		return string(upper) + name[size:]
	}
	return "X" + name
}
