// SPDX-License-Identifier: Apache-2.0

package ets

// This file reads the versions 1 and 2. Their stream is gob: lists of rows, and in version 2 a list of zeroAt behind
// each. Package gob omits fields that are zero or point to zero, so *bool to false and an empty slice would be nil.

import (
	"encoding/gob"
	"fmt"
	"io"
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/guard"
)

// gobRow is a row in such a file.
type gobRow[K, V any] struct {
	K K
	V V
}

func readGob[K, V any](stream io.Reader, hasZeros bool, visit func(*fileRow[K, V]) error) error {
	var row fileRow[K, V]
	for dec := gob.NewDecoder(stream); ; {
		var list []gobRow[K, V]
		if err := decodeGob(dec, &list); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if hasZeros {
			var found []zeroAt
			if err := dec.Decode(&found); err != nil {
				return fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
			made := restorer{}
			for _, z := range found {
				if z.Row >= 0 && z.Row < len(list) {
					made.restore(reflect.ValueOf(&list[z.Row].V).Elem(), z.Path)
				}
			}
		}
		for _, r := range list {
			row = fileRow[K, V]{key: r.K, value: r.V}
			if err := visit(&row); err != nil {
				return err
			}
		}
	}
}

// decodeGob calls methods of the user's, such as GobDecode.
func decodeGob(dec *gob.Decoder, v any) (err error) {
	defer guard.Catch(&err, "decoding")
	return dec.Decode(v)
}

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
