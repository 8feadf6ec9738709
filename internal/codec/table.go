// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"unsafe"
)

// Table is the content of a place.Map: encoded elements by encoded key. Elements are decoded when they are read, so a
// change that bypasses Set reaches neither the memory nor the store. The methods that read accept a nil Table.
//
// In a stored state a table is a marker: tagTable and the id of its rows. [Expand] replaces the id by [id, elements].
//
// A Table has only plain data, so that a message can carry a copy.
type Table struct {
	id       uint64 // 0: it has never had rows
	elements map[string][]byte
	unsaved  map[string]struct{} // keys that the constructor, Restore or a conversion changed, until the next capture
	foreign  bool                // an element may have unknown fields
	edits    int                 // calls that changed it since it was decoded

	// Since the last capture or rollback.
	undo map[string]previous
	err  error // why a Set failed
}

type previous struct {
	data    []byte // nil: there was no element
	deleted bool   // the key was deleted meanwhile, so a present element is another one
}

// MaxKey is the size limit of an encoded key of a table.
const MaxKey = 1024

var tablePointer = reflect.TypeFor[*Table]()

// isTable recognizes a place.Map by its fields: [0]K, [0]V and *Table.
func isTable(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 3 && t.Field(2).Type == tablePointer
}

// tableIn returns where the place.Map v keeps its table.
func tableIn(v reflect.Value) **Table { return (**Table)(v.Field(2).Addr().UnsafePointer()) }

// Len returns the number of elements.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return len(t.elements)
}

const remedyDivide = "divide it into several elements, or " + remedyReference

// storedKeyStep is keyStep for an encoded key.
func storedKeyStep(p *plan, key string) string {
	v := reflect.New(p.typ).Elem()
	if _, err := new(decoder).decode(p, v, bytesOf(key)); err != nil {
		return "[]"
	}
	return keyStep(v)
}

func encodeKey[K any](key *K) ([]byte, error) {
	return encodeValue(encoder{bareErrors: true}, key, "the key", "use a hash of it")
}

// encodeValue refuses only what fits into no commit. The exact limits are checked later.
func encodeValue[T any](e encoder, v *T, name, remedy string) ([]byte, error) {
	p, err := planOf(reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	e.limit = MaxRow
	value := reflect.ValueOf(v).Elem()
	err = e.value(p, value)
	if errors.Is(err, errLimit) {
		return nil, e.explain(p, value, name, MaxRow, remedy)
	}
	return e.buf, err
}

// decodeValue reads what has been written or read before. It panics if an unmarshaler now refuses that.
func decodeValue[T any](data []byte) (v T) {
	p, err := planOf(reflect.TypeFor[T]())
	if err == nil {
		_, err = new(decoder).decode(p, reflect.ValueOf(&v).Elem(), data)
	}
	if err != nil {
		panic(fmt.Errorf("place.Map: read an element: %w", err))
	}
	return v
}

// Get returns a copy of an element.
func Get[K, V any](t *Table, key K) (v V, ok bool) {
	if t.Len() == 0 {
		return v, false
	}
	k, err := encodeKey(&key)
	if data, ok := t.elements[string(k)]; ok && err == nil {
		return decodeValue[V](data), true
	}
	return v, false
}

// All yields copies of the elements, as ranging over a map does.
func All[K, V any](t *Table) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if t == nil {
			return
		}
		for k, data := range t.elements {
			if !yield(decodeValue[K](bytesOf(k)), decodeValue[V](data)) {
				return
			}
		}
	}
}

// bytesOf must not be written to.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// Set stores a copy of v. If that cannot be encoded, the next capture fails.
func Set[K, V any](t *Table, key K, v V) {
	k, err := encodeKey(&key)
	if err == nil && len(k) > MaxKey {
		err = TooLarge(fmt.Sprintf("the key has %d bytes, and the limit is %d", len(k), MaxKey))
	}
	var data []byte
	if err == nil {
		data, err = encodeValue(encoder{}, &v, "the element", remedyDivide)
	}
	switch {
	case err != nil && t.err == nil:
		t.err = at(keyStep(reflect.ValueOf(&key).Elem()), err)
	case err == nil && !bytes.Equal(t.elements[string(k)], data):
		t.edit(string(k), data)
	}
}

// Delete removes an element, if there is one.
func Delete[K any](t *Table, key K) {
	if t.Len() == 0 {
		return
	}
	if k, err := encodeKey(&key); err == nil && t.elements[string(k)] != nil {
		t.edit(string(k), nil)
	}
}

func (t *Table) edit(key string, data []byte) {
	was, logged := t.undo[key]
	if !logged {
		was.data = t.elements[key]
	}
	if t.undo == nil {
		t.undo = map[string]previous{}
	}
	was.deleted = was.deleted || data == nil
	t.undo[key] = was
	t.edits++
	t.put(key, data)
}

func (t *Table) put(key string, data []byte) {
	switch {
	case data == nil:
		delete(t.elements, key)
	case t.elements == nil:
		t.elements = map[string][]byte{key: data}
	default:
		t.elements[key] = data
	}
}

func (t *Table) markUnsaved(key string) {
	if t.unsaved == nil {
		t.unsaved = map[string]struct{}{}
	}
	t.unsaved[key] = struct{}{}
}

func (t *Table) rollBack() {
	if t == nil {
		return
	}
	for key, was := range t.undo {
		t.put(key, was.data)
	}
	t.undo, t.err = nil, nil
}

// detached returns a copy that has no rows, and whose elements all count as just set.
func (t *Table) detached() *Table {
	if t == nil {
		return nil
	}
	c := &Table{elements: maps.Clone(t.elements), foreign: t.foreign, edits: t.edits, undo: map[string]previous{}, err: t.err}
	for key := range c.elements {
		c.undo[key] = previous{}
	}
	return c
}

// table reads a marker, or the plain map that the field was in another build. It checks that each element can be read.
func (d *decoder) table(p *plan, v reflect.Value) (err error) {
	var m marker
	switch {
	case d.acceptTag(tagTable):
		m = d.marker()
	case d.major() == majorMap:
		m.elements = d.entries()
	default:
		return d.mismatch(p)
	}
	if d.damaged {
		return errDamaged
	}
	t := &Table{id: m.id, elements: make(map[string][]byte, len(m.elements))}
	key, elem := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	outer, missing, converted := d.reader, d.missing, m.id == 0
	for _, e := range m.elements {
		d.reader = reader{rest: e.key}
		if err := d.key(p.key, key); err != nil {
			return err
		}
		data, err := d.element(t, p.elem, elem, e.value, converted)
		if err != nil {
			return at(keyStep(key), err)
		}
		if converted { // the key may be a term
			canonical := encoder{bareErrors: true}
			if err := canonical.value(p.key, key); err != nil {
				return at("[key]", err)
			}
			e.key = canonical.buf
			t.markUnsaved(string(e.key))
		}
		t.elements[string(e.key)] = data
	}
	d.reader, d.missing, *tableIn(v) = outer, missing, t
	return nil
}

// element checks an element and returns a copy. With rewrite, that is in the current format.
func (d *decoder) element(t *Table, p *plan, scratch reflect.Value, data []byte, rewrite bool) ([]byte, error) {
	scratch.SetZero()
	k, err := d.decode(p, scratch, data)
	t.foreign = t.foreign || k != nil
	if err != nil || !rewrite {
		return bytes.Clone(data), err
	}
	var e encoder
	if err := e.value(p, scratch); err != nil {
		return nil, err
	}
	return k.splice(nil, e.buf), nil
}

// HoldsTable reports whether a struct has a place.Map, directly or in a struct that it holds by value.
func HoldsTable(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for f := range t.Fields() {
		if f.Type == tablePointer || !excluded(f) && HoldsTable(f.Type) {
			return true
		}
	}
	return false
}
