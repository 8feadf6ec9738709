// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"reflect"
	"strings"
	"unsafe"
)

// mapPlan is a struct that travels as a map, with '__struct__' or without.
type mapPlan struct {
	name  Atom
	names int // 1 with '__struct__', else 0
	keyed
	omits bool // whether any field may be left out
}

func (s *mapPlan) enc(e *Encoder, p unsafe.Pointer) error {
	if err := e.enter(); err != nil {
		return err
	}
	n := len(s.fields)
	if s.omits {
		n = present(e, s.fields, p)
	}
	e.hintOptional(&s.keyed)
	e.Map(s.names + n)
	if s.names == 1 {
		if err := e.atom(structKey); err != nil {
			return err
		}
		if err := e.atom(s.name); err != nil {
			return err
		}
	}
	for i := range s.fields {
		f := &s.fields[i]
		if f.omit != nil && f.omitted(e, p) {
			continue
		}
		if err := e.atom(f.key); err != nil {
			return at("."+f.name, err)
		}
		if err := f.plan.enc(e, unsafe.Add(p, f.offset)); err != nil {
			return at("."+f.name, err)
		}
	}
	e.depth--
	return nil
}

// dec takes the keys it knows in any order. A map without '__struct__' will do, so that Erlang code can send plain
// maps; one with another '__struct__' will not.
func (s *mapPlan) dec(d *Decoder, p unsafe.Pointer) error {
	start, optional := d.pos, d.optionalKeys()
	n, err := d.MapHeader()
	if err != nil {
		return err
	}
	if err := d.owe(start, 2*n); err != nil {
		return err
	}
	if err := d.enter(); err != nil {
		return err
	}
	var few [64]bool
	seen := few[:]
	if len(s.fields) > len(few) {
		seen = make([]bool, len(s.fields))
	}
	expect := 0 // the field that comes next if the sender keeps our order
	for range n {
		d.owed--
		kind := d.Peek()
		if kind != KindAtom && !d.strict {
			d.owed--
			if err := d.skipPair(); err != nil {
				return err
			}
			continue
		}
		pos := d.pos
		key, err := d.fieldKey(kind)
		if err != nil {
			return err
		}
		d.owed--
		i := findKey(s.fields, key, expect)
		if i < 0 {
			if key == structKey && s.names == 1 {
				err = s.checkName(d)
			} else if d.strict && !strings.HasPrefix(key, "__") { // such as Ecto's __meta__
				err = d.fail(pos, "unknown key %.80s: the keys are %s", key, keysOf(s.fields))
			} else {
				err = d.skipUnknown(&s.keyed, key)
			}
			if err != nil {
				return err
			}
			continue
		}
		f := &s.fields[i]
		if seen[i] {
			return d.fail(pos, "a map with the key %s twice", f.key)
		}
		seen[i], expect = true, i+1
		if d.strict && !f.required && f.plan.typ.Kind() == reflect.Struct && !f.plan.receiver && d.skipNil() {
			_ = f.missing(d, start, p) // it fails only for a required field
			continue
		}
		if err := f.plan.dec(d, unsafe.Add(p, f.offset)); err != nil {
			return at("."+f.name, err)
		}
	}
	for i := range s.fields {
		if !seen[i] {
			if err := s.fields[i].missing(d, start, p); err != nil {
				return err
			}
			if err := d.noteMissing(&s.keyed, &s.fields[i], start, seen, optional); err != nil {
				return err
			}
		}
	}
	d.depth--
	return nil
}

// fieldKey reads an atom, or a binary as in the params of Phoenix.
func (d *Decoder) fieldKey(kind Kind) (string, error) {
	switch kind {
	case KindAtom:
		key, _, err := d.atomText()
		return key, err
	case KindBinary:
		key, err := d.Bytes()
		return string(key), err
	}
	return "", d.want("an atom or a binary as the key of a field")
}

func keysOf(fields []fieldPlan) (keys []Atom) {
	for _, f := range fields {
		keys = append(keys, f.key)
	}
	return keys
}

// checkName reads the value of '__struct__'.
func (s *mapPlan) checkName(d *Decoder) error {
	start := d.pos
	if d.Peek() != KindAtom {
		return d.want("the name of a struct")
	}
	name, _, err := d.atomText()
	if err == nil && name != string(s.name) {
		return d.fail(start, "want a %s, got a %.80s", s.name, name)
	}
	return err
}

// skipPair passes over a key and its value.
func (d *Decoder) skipPair() error {
	if err := d.Skip(); err != nil {
		return err
	}
	return d.Skip()
}
