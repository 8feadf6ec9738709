// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// FileRows encodes and decodes the rows of an ets file: a key and a value, each a bare CBOR item. It reuses its
// encoder and decoder, so it belongs to one goroutine. All values must be addressable.
type FileRows struct {
	table       *Type // of map[key]value, so that the rules for the keys of maps apply
	key, value  *plan
	rules       *Rules
	transparent bool
	hasAny      bool     // no schema describes what that holds
	history     []Schema // of the file being read
	changed     bool     // that file was written with another schema
	encoder     encoder
	decoder     decoder
}

// ErrFileDamaged is the error of input that no build has written.
var ErrFileDamaged = errDamaged

// NewFileRows checks the types of a table. dropped has paths within the value, as for [Type.Rules].
func NewFileRows(key, value reflect.Type, dropped []string) (*FileRows, error) {
	if _, err := ValueType(key); err != nil {
		return nil, fmt.Errorf("key type %v: %w", key, err)
	}
	if _, err := ValueType(value); err != nil {
		return nil, fmt.Errorf("value type %v: %w", value, err)
	}
	table, err := ValueType(reflect.MapOf(key, value))
	if err != nil {
		return nil, fmt.Errorf("key type %v: %w", key, err)
	}
	rules, err := table.Rules(dropped, nil)
	if err != nil {
		return nil, fmt.Errorf("dropped field: %w", err)
	}
	f := &FileRows{table: table, key: table.plan.key, value: table.plan.elem, rules: rules, transparent: true}
	table.walk(func(p *plan, _ string) {
		if p.class == classInterface || p.class == classOpaque {
			f.transparent = false
		}
		if p.class == classInterface && p.typ.NumMethod() == 0 {
			f.hasAny = true
		}
	})
	return f, nil
}

// Schema describes the keys and values.
func (f *FileRows) Schema() Schema { return f.table.Schema() }

// Transparent reports whether the types have neither interfaces nor marshalers. Such rows run no code of the user's.
func (f *FileRows) Transparent() bool { return f.transparent }

// ExactKeys reports whether each key decodes to one that is == to it, NaN aside.
func (f *FileRows) ExactKeys() bool { return decodesIdentical(f.key) }

func decodesIdentical(p *plan) bool {
	switch p.class {
	case classBool, classInt, classUint, classFloat, classComplex, classString, classBytes:
		return true
	case classList:
		return decodesIdentical(p.elem)
	case classStruct:
		inexact := func(f *field) bool { return len(f.index) > 1 || !decodesIdentical(f.plan) }
		return len(p.fields) == p.typ.NumField() && !slices.ContainsFunc(p.fields, inexact)
	}
	return false
}

// Admit returns why this build cannot read a file, or nil. history has the schemas of the builds that the rows have
// passed through, oldest first, and writer is the index of the one that wrote the file. As for a state, a build
// that is in the history is admitted, so that a rollback can start.
func (f *FileRows) Admit(history []Schema, writer int) error {
	own := f.Schema().Marshal()
	f.history, f.changed = history, !bytes.Equal(own, history[writer].Marshal())
	if slices.ContainsFunc(history, func(s Schema) bool { return bytes.Equal(s.Marshal(), own) }) {
		return nil
	}
	return f.table.Check(History{All: history, Recent: []Schema{history[len(history)-1], history[writer]}}, f.rules)
}

// MayNotDecode reports whether some rows of the admitted file might fail in this build although they are intact. It
// trusts unmarshalers to accept what they accepted when the rows were encoded.
func (f *FileRows) MayNotDecode(rows []byte) bool {
	return f.changed || f.hasAny && hasTag(rows, tagTyped)
}

// MayUnmarshal reports whether decoding some rows might call an unmarshaler. Otherwise nothing else refers to the
// memory of their values.
func (f *FileRows) MayUnmarshal(rows []byte) bool {
	byMarshaler := func(m marshaler) bool { return hasTag(rows, m.tag) }
	return (f.changed || !f.transparent) && slices.ContainsFunc(allMarshalers, byMarshaler)
}

// hasTag may also find the bytes of the tag within a string or a number.
func hasTag(data []byte, tag uint64) bool { return bytes.Contains(data, appendTag(nil, tag)) }

// AppendKey appends the encoding of a key to b.
func (f *FileRows) AppendKey(b []byte, key reflect.Value) ([]byte, error) {
	return f.append(b, f.key, key)
}

// AppendValue appends the encoding of a value to b. stored is empty, or what ReadValue returned for an earlier value
// of the row. Its unknown fields are carried over.
func (f *FileRows) AppendValue(b []byte, value reflect.Value, stored string) ([]byte, error) {
	if stored == "" {
		return f.append(b, f.value, value)
	}
	old := reflect.New(f.value.typ).Elem()
	unknown, err := f.decode(f.value, old, []byte(stored))
	if err != nil {
		return nil, err
	}
	before, err := f.append(nil, f.value, old)
	if err != nil {
		return nil, err
	}
	after, err := f.append(nil, f.value, value)
	if err != nil {
		return nil, err
	}
	var c carrier
	root := c.root()
	c.pair(node{f.value, before, unknown}, node{f.value, after, nil}, root, stateKey)
	if err := c.finish(); err != nil {
		return nil, err
	}
	return root.child(stateKey).splice(b, after), nil
}

func (f *FileRows) append(b []byte, p *plan, v reflect.Value) ([]byte, error) {
	f.encoder = encoder{buf: b}
	err := f.encoder.value(p, v)
	return f.encoder.buf, err
}

func (f *FileRows) decode(p *plan, v reflect.Value, item []byte) (*kept, error) {
	f.decoder = decoder{rules: f.rules}
	return f.decoder.decode(p, v, item)
}

// ReadKey decodes the first item of data into key, and returns the rest.
func (f *FileRows) ReadKey(data []byte, key reflect.Value) (rest []byte, err error) {
	f.decoder = decoder{reader: reader{rest: data}}
	err = f.decoder.key(f.key, key)
	return f.decoder.rest, err
}

// ReadValue decodes the first item of data into value, and returns the rest. stored is a copy of the item if that has
// fields that this build does not know, and empty otherwise.
func (f *FileRows) ReadValue(data []byte, value reflect.Value) (stored string, rest []byte, err error) {
	value.SetZero()
	d := &f.decoder
	*d = decoder{reader: reader{rest: data}, rules: f.rules, gaps: d.gaps[:0]}
	unknown, err := d.value(f.value, value)
	switch {
	case d.damaged || errors.Is(err, errDamaged):
		return "", nil, errDamaged
	case err != nil || unknown == nil:
		return "", d.rest, err
	}
	for _, g := range d.gaps { // no schema describes the content of an any
		if g.Similar && !slices.ContainsFunc(f.history, func(s Schema) bool { return s.HasField(g.Stored) }) {
			return "", nil, fmt.Errorf("it has the field %s and lacks %s of %v, which looks like a rename: tag that "+
				"`place:%[1]q`, or if the old value is not needed, declare place.Drop with the path of %[1]s",
				g.Stored, g.Field, g.Struct)
		}
	}
	return string(data[:len(data)-len(d.rest)]), d.rest, nil
}
