// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"reflect"
	"unsafe"
)

// mapAccess reads and writes the maps of one type. m points to a map, and s holds the entry.
type mapAccess interface {
	// each loads one entry after the other into s and calls f, until that fails.
	each(m unsafe.Pointer, s *mapScratch, f entryEncoder, e *Encoder) error
	// set stores the entry, and returns the length of the map.
	set(m reflect.Value, s *mapScratch) int
}

type entryEncoder func(e *Encoder, s *mapScratch) error

// accessOf avoids package reflect for the most common maps. How a map lies in memory depends only on the kinds of its
// key and value.
func accessOf(t reflect.Type) mapAccess {
	if t.Key().Kind() == reflect.String {
		switch v := t.Elem(); {
		case v.Kind() == reflect.String:
			return stringMap[string]{}
		case v.Kind() == reflect.Int:
			return stringMap[int]{}
		case v == anyType:
			return stringMap[any]{} //lint:any as encoding/json decodes an object
		}
	}
	return reflectedMap{t}
}

type stringMap[V any] struct{}

func (stringMap[V]) each(m unsafe.Pointer, s *mapScratch, f entryEncoder, e *Encoder) error {
	for k, v := range *(*map[string]V)(m) {
		*(*string)(s.keyAt), *(*V)(s.valueAt) = k, v
		if err := f(e, s); err != nil {
			return err
		}
	}
	return nil
}

func (stringMap[V]) set(m reflect.Value, s *mapScratch) int {
	at := m.UnsafePointer()
	typed := *(*map[string]V)(unsafe.Pointer(&at))
	typed[*(*string)(s.keyAt)] = *(*V)(s.valueAt)
	return len(typed)
}

type reflectedMap struct{ typ reflect.Type }

func (r reflectedMap) each(m unsafe.Pointer, s *mapScratch, f entryEncoder, e *Encoder) error {
	for iter := reflect.NewAt(r.typ, m).Elem().MapRange(); iter.Next(); {
		s.key.SetIterKey(iter)
		s.value.SetIterValue(iter)
		if err := f(e, s); err != nil {
			return err
		}
	}
	return nil
}

func (reflectedMap) set(m reflect.Value, s *mapScratch) int {
	m.SetMapIndex(s.key, s.value)
	return m.Len()
}
