// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"encoding"
	"encoding/gob"
	"errors"
	"fmt"
	"reflect"
	"unsafe"
)

// Package gob leaves out fields that are zero, and those that point to something that is: *bool to false comes back
// as nil, and so does an empty slice. A file therefore has, behind each list of rows, where in them something must be
// made again.

// zeroAt is a pointer or slice that is not nil and that gob takes for nothing.
type zeroAt struct {
	Row  int
	Path []zeroStep
}

// zeroStep leads from a value into what it consists of: a struct's field, an element, or the value of a map's key.
// All empty, it follows a pointer.
type zeroStep struct {
	Field string
	Index int
	Key   string
}

var (
	gobEncoderType      = reflect.TypeFor[gob.GobEncoder]()
	binaryMarshalerType = reflect.TypeFor[encoding.BinaryMarshaler]()
)

// ownGob reports whether t says itself what gob is to write. Package gob does not use MarshalText.
func ownGob(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(gobEncoderType) || p.Implements(binaryMarshalerType)
}

// losesZeros reports whether values of t can hold what gob takes for nothing.
func losesZeros(t reflect.Type) bool { return losesAny(t, map[reflect.Type]bool{}) }

func losesAny(t reflect.Type, seen map[reflect.Type]bool) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Interface, reflect.Map:
		return true
	case reflect.Array:
		return !ownGob(t) && losesAny(t.Elem(), seen)
	case reflect.Struct:
		if seen[t] || ownGob(t) {
			return false
		}
		seen[t] = true
		for i := range t.NumField() {
			if f := t.Field(i); f.IsExported() && losesAny(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// zeroFinder looks through rows.
type zeroFinder struct {
	row   int
	path  []zeroStep
	found []zeroAt
	known map[reflect.Type]bool // what losesZeros said
}

func (f *zeroFinder) loses(t reflect.Type) bool {
	l, ok := f.known[t]
	if !ok {
		l = losesZeros(t)
		f.known[t] = l
	}
	return l
}

// zeroDeepest is how deep a value may nest: gob would follow a cyclic one until the stack ends, and the program with
// it. It is also as deep as a table takes values.
const zeroDeepest = 100_000

var errTooDeep = errors.New("a value nested too deeply, or one that holds itself")

func (f *zeroFinder) note() {
	f.found = append(f.found, zeroAt{f.row, append([]zeroStep(nil), f.path...)})
}

func (f *zeroFinder) into(s zeroStep, v reflect.Value) error {
	if len(f.path) > zeroDeepest {
		return errTooDeep
	}
	f.path = append(f.path, s)
	err := f.value(v)
	f.path = f.path[:len(f.path)-1]
	return err
}

func (f *zeroFinder) value(v reflect.Value) error {
	t := v.Type()
	switch t.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		if e := v.Elem(); e.IsZero() || e.Kind() == reflect.Slice && e.Len() == 0 {
			f.note()
		}
		return f.into(zeroStep{}, v.Elem())
	case reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return f.into(zeroStep{}, v.Elem())
	}
	if ownGob(t) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if t.Field(i).IsExported() && f.loses(t.Field(i).Type) {
				if err := f.into(zeroStep{Field: t.Field(i).Name}, v.Field(i)); err != nil {
					return err
				}
			}
		}
	case reflect.Slice:
		if !v.IsNil() && v.Len() == 0 {
			f.note()
		}
		fallthrough
	case reflect.Array:
		if !f.loses(t.Elem()) {
			return nil
		}
		for i := range v.Len() {
			if err := f.into(zeroStep{Index: i + 1}, v.Index(i)); err != nil {
				return err
			}
		}
	case reflect.Map:
		if !f.loses(t.Elem()) {
			return nil
		}
		for it := v.MapRange(); it.Next(); {
			if err := f.into(zeroStep{Key: keyText(it.Key())}, it.Value()); err != nil {
				return err
			}
		}
	}
	return nil
}

func keyText(k reflect.Value) string { return fmt.Sprintf("%#v", k.Interface()) }

// restorer makes again what gob took for nothing. It keeps the keys of the maps that it has been in, by their texts:
// looked for among all keys, each time, the elements of a map would take n*n steps.
type restorer map[unsafe.Pointer]map[string]reflect.Value

func (r restorer) key(m reflect.Value, text string) (k reflect.Value, ok bool) {
	keys := r[m.UnsafePointer()]
	if keys == nil {
		keys = make(map[string]reflect.Value, m.Len())
		for it := m.MapRange(); it.Next(); {
			keys[keyText(it.Key())] = it.Key()
		}
		r[m.UnsafePointer()] = keys
	}
	k, ok = keys[text]
	return k, ok
}

// restore makes what stands at the end of a path, if v, which can be set, still has such a place: fields may have
// gone since.
func (r restorer) restore(v reflect.Value, path []zeroStep) {
	if len(path) == 0 {
		switch {
		case v.Kind() == reflect.Pointer && v.IsNil():
			v.Set(reflect.New(v.Type().Elem()))
		case v.Kind() == reflect.Slice && v.IsNil():
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		return
	}
	s, rest := path[0], path[1:]
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		r.restore(v.Elem(), rest)
	case reflect.Interface:
		if !v.IsNil() {
			own := reflect.New(v.Elem().Type()).Elem()
			own.Set(v.Elem())
			r.restore(own, rest)
			v.Set(own)
		}
	case reflect.Struct:
		if f := v.FieldByName(s.Field); s.Field != "" && f.IsValid() && f.CanSet() {
			r.restore(f, rest)
		}
	case reflect.Slice, reflect.Array:
		if s.Index > 0 && s.Index <= v.Len() {
			r.restore(v.Index(s.Index-1), rest)
		}
	case reflect.Map:
		k, ok := r.key(v, s.Key)
		if !ok {
			return
		}
		if elem := v.MapIndex(k); elem.IsValid() { // that of NaN cannot be reached
			own := reflect.New(v.Type().Elem()).Elem()
			own.Set(elem)
			r.restore(own, rest)
			v.SetMapIndex(k, own)
		}
	}
}
