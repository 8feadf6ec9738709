// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"hash/maphash"
	"reflect"

	"github.com/banyan-go/banyan/internal/typereg"
)

// Different Go values may be one term: 1 and int8(1) in an any, two pointers to equal values, a time in two zones. As
// keys of one map they are what every decoder refuses, and Erlang's with the connection; so the encoder does.

// span is where an encoded key stands in the buffer.
type span struct{ from, to int }

// distinct looks through the keys from first on, which are those of the map that was just written, and forgets them.
func (e *Encoder) distinct(first int) error {
	keys := e.keys[first:]
	e.keys = e.keys[:first]
	if len(keys) < 2 {
		return nil
	}
	composite := false
	for _, k := range keys {
		switch kindOf[e.buf[k.from]] {
		case KindTuple, KindList, KindString, KindMap, KindFun, KindRecord, KindInvalid:
			composite = true
		}
	}
	var twice span
	switch {
	case composite:
		return e.distinctTerms(keys)
	case len(keys) <= fewKeys:
		for i, k := range keys {
			for _, l := range keys[:i] {
				if k.to-k.from == l.to-l.from && bytes.Equal(e.buf[k.from:k.to], e.buf[l.from:l.to]) {
					twice = k
				}
			}
		}
	default:
		twice = e.hashKeys(keys)
	}
	if twice.to == 0 {
		return nil
	}
	return e.sameKey(twice)
}

// sameKey is the error for a key that is there twice.
func (e *Encoder) sameKey(k span) error {
	d := Decoder{atoms: e.atomList(), data: e.buf[k.from:k.to], lim: DefaultLimits()}
	t, err := d.term()
	if err != nil {
		return err
	}
	return encodeErr("a map with the same key twice: %.80s", Format(t))
}

func (e *Encoder) atomList() []Atom {
	if e.atoms == nil {
		return nil
	}
	return e.atoms.Atoms()
}

// hashKeys finds a key that is there twice by a table of places.
func (e *Encoder) hashKeys(keys []span) (twice span) {
	size := 16
	for size < 2*len(keys) {
		size *= 2
	}
	if cap(e.places) < size {
		e.places = make([]uint32, size)
	}
	places := e.places[:size]
	clear(places)
	for i, k := range keys {
		text := e.buf[k.from:k.to]
		at := maphash.Bytes(hashSeed, text) & uint64(size-1)
		for ; places[at] != 0; at = (at + 1) & uint64(size-1) {
			if l := keys[places[at]-1]; bytes.Equal(e.buf[l.from:l.to], text) {
				return k
			}
		}
		places[at] = uint32(i + 1)
	}
	if cap(e.places) > 4096 { // do not keep what one huge map needed
		e.places = nil
	}
	return span{}
}

// distinctTerms is for keys that are containers: one term may be written in several ways, as maps have no order. They
// are read as a receiver would.
func (e *Encoder) distinctTerms(keys []span) error {
	d := decoders.Get().(*Decoder)
	defer func() {
		d.Reset(nil, nil, Limits{})
		decoders.Put(d)
	}()
	m := make(Map, len(keys))
	for i, k := range keys {
		d.Reset(e.buf[k.from:k.to], e.atomList(), Limits{})
		t, err := d.key()
		if err != nil {
			err.(*Error).Offset = -1
			return err
		}
		m[i].Key = t
	}
	if d.duplicateKey(m) {
		return encodeErr("a map with the same key twice")
	}
	return nil
}

// distinctTerms reports whether different values of t always are different terms.
func distinctTerms(t reflect.Type) bool {
	if speaks(t, marshalerType) {
		return false
	}
	switch t {
	case reflect.TypeFor[PID](), reflect.TypeFor[Port](), reflect.TypeFor[Export]():
		return true
	case reflect.TypeFor[Reference](), timeType:
		return false
	}
	switch t.Kind() {
	case reflect.Array:
		return distinctTerms(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); !typereg.Travels(f) || !f.IsExported() || f.Tag.Get("etf") != "" || !distinctTerms(f.Type) {
				return false
			}
		}
		return true
	case reflect.Interface, reflect.Pointer:
		return false
	}
	return true // numbers, strings and bool; others are no keys
}
