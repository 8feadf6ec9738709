// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
)

// decoder reads into addressable values. Fields that the input lacks stay as they are. It never writes through a
// pointer, slice or map that the target had, and the result shares no memory with the input.
type decoder struct {
	reader
	rules *Rules // may be nil
	depth int
	inKey bool
	audit *differences // nil unless it reads a message

	wireKeys bool // it reads a row of a table: see fieldOfTerm

	missing bool  // the input lacked a field
	drops   bool  // it had one that is dropped
	gaps    []Gap // without duplicates
}

// Gap is a struct in stored data that has the unknown field Stored, and lacks Field.
type Gap struct {
	Struct        reflect.Type
	Stored, Field string
	Similar       bool // the value of Stored could be one of Field
	Dropped       bool // this build drops Stored
}

const maxGaps = 256

func (d *decoder) mismatch(p *plan) error {
	if d.damaged {
		return errDamaged
	}
	return fmt.Errorf("the stored value is %s, which does not fit %v", d.describe(), p.typ)
}

// decode reads the single item in data.
func (d *decoder) decode(p *plan, v reflect.Value, data []byte) (*kept, error) {
	outer := d.reader
	d.reader = reader{rest: data}
	k, err := d.value(p, v)
	if err == nil && (d.damaged || len(d.rest) > 0) {
		err = errDamaged
	}
	d.reader = outer
	return k, err
}

// value returns what the item has beyond the fields of p, or nil.
func (d *decoder) value(p *plan, v reflect.Value) (k *kept, err error) {
	switch first := d.peek(); {
	case first&0xe0 == majorText && p.class == classString: // the commonest items come first
		v.SetString(string(d.bytes()))
		return nil, nil
	case first&0xe0 == majorUint && p.class == classInt:
		return nil, d.integer(p, v)
	case first == itemAbsent:
		d.accept(first)
		return nil, nil
	case first == itemUndefined && p.class == classMap && !v.IsNil():
		d.accept(first)
		v.Set(reflect.MakeMap(p.typ))
		return nil, nil
	case first == itemNull || first == itemUndefined && p.class != classPointer:
		d.accept(first)
		v.SetZero()
		return nil, nil
	case first&0xe0 == majorTag && d.acceptTag(tagTerm):
		return d.term(p, v, nil)
	case p.class == classOpaque:
		return nil, d.opaque(p, v)
	case first&0xe0 == majorTag && p.class != classPointer:
		return d.tagged(p, v)
	}
	switch p.class {
	case classStruct:
		return d.structure(p, v)
	case classList, classMap, classPointer, classInterface, classTable:
		return d.reference(p, v)
	}
	return nil, d.scalar(p, v)
}

func (d *decoder) tagged(p *plan, v reflect.Value) (*kept, error) {
	switch ahead := d.reader; {
	case p.class == classTime && d.acceptTag(tagTime):
		*timeIn(v) = d.time()
		return nil, nil
	case d.acceptTag(tagPointer): // the field was a pointer in another build
		for d.acceptTag(tagPointer) {
		}
		return d.value(p, v)
	case p.class == classInterface, (p.class == classTable || p.class == classMap) && ahead.acceptTag(tagTable):
		return d.reference(p, v)
	}
	return nil, d.opaque(p, v)
}

func (d *decoder) scalar(p *plan, v reflect.Value) error {
	switch major := d.major(); {
	case p.class == classBool && (d.peek() == itemTrue || d.peek() == itemFalse):
		v.SetBool(d.item()[0] == itemTrue)
	case p.class == classInt && major <= majorNegative:
		return d.integer(p, v)
	case p.class == classUint && major == majorUint:
		_, n := d.head()
		if v.OverflowUint(n) {
			return fmt.Errorf("the stored number does not fit %v", p.typ)
		}
		v.SetUint(n)
	case p.class == classFloat && (d.peek() == headFloat32 || d.peek() == headFloat64 && v.Kind() == reflect.Float64):
		v.SetFloat(d.float())
	case p.class == classComplex && d.accept(majorArray|2):
		v.SetComplex(complex(d.float(), d.float()))
	case p.class == classString && d.isString():
		v.SetString(string(d.bytes()))
	case p.class == classBytes && d.isString():
		data := d.bytes()
		if v.Kind() == reflect.Slice {
			v.SetBytes(append([]byte{}, data...))
		} else {
			copy(v.Bytes(), data)
			if len(data) != v.Len() {
				return fmt.Errorf("the stored value has %d bytes, which does not fit %v", len(data), p.typ)
			}
		}
	default:
		return d.mismatch(p)
	}
	return nil
}

// integer reads an item of either major type of integers into a signed one.
func (d *decoder) integer(p *plan, v reflect.Value) error {
	major, n := d.head()
	if n > math.MaxInt64 || v.OverflowInt(int64(n)) {
		return fmt.Errorf("the stored number does not fit %v", p.typ)
	}
	if major == majorNegative {
		n = ^n
	}
	v.SetInt(int64(n))
	return nil
}

func (r *reader) float() float64 {
	first := r.peek()
	switch _, bits := r.head(); first {
	case headFloat32:
		return float64(math.Float32frombits(uint32(bits)))
	case headFloat64:
		return math.Float64frombits(bits)
	}
	r.fail()
	return 0
}

func (d *decoder) reference(p *plan, v reflect.Value) (k *kept, err error) {
	if d.depth > maxDepth {
		return nil, errDamaged
	}
	d.depth++
	switch p.class {
	case classList:
		k, err = d.list(p, v)
	case classMap:
		k, err = d.mapping(p, v)
	case classPointer:
		k, err = d.pointer(p, v)
	case classTable:
		err = d.table(p, v)
	default:
		k, err = d.dynamic(p, v)
	}
	d.depth--
	return k, err
}

func (d *decoder) pointer(p *plan, v reflect.Value) (*kept, error) {
	d.acceptTag(tagPointer)
	to := reflect.New(p.elem.typ)
	if !v.IsNil() && p.elem.class == classStruct { // the constructor's values of fields that are not stored
		to.Elem().Set(v.Elem())
	}
	k, err := d.value(p.elem, to.Elem())
	v.Set(to.Convert(p.typ))
	return k, err
}

func (d *decoder) list(p *plan, v reflect.Value) (k *kept, err error) {
	if d.major() != majorArray {
		return nil, d.mismatch(p)
	}
	n := d.length(majorArray)
	switch {
	case v.Kind() == reflect.Slice && n == 0:
		v.Set(reflect.MakeSlice(p.typ, 0, 0))
	case v.Kind() == reflect.Slice:
		v.SetZero()
		v.Grow(min(n, 1024)) // beyond that, it grows with what has been read
		v.SetLen(min(n, 1024))
	case n != v.Len():
		return nil, fmt.Errorf("the stored list has %d elements, which does not fit %v", n, p.typ)
	}
	for i := range n {
		if i == v.Len() {
			v.Grow(1)
			v.SetLen(i + 1)
		}
		below, err := d.value(p.elem, v.Index(i))
		if err != nil {
			return nil, at(fmt.Sprintf("[%d]", i), err)
		}
		if below != nil {
			k = k.with(indexKey(i), below)
		}
	}
	return k, nil
}

func (d *decoder) mapping(p *plan, v reflect.Value) (k *kept, err error) {
	if d.acceptTag(tagTable) { // the field was a place.Map in another build
		return d.decode(p, v, appendMap(nil, d.marker().elements))
	}
	if d.major() != majorMap {
		return nil, d.mismatch(p)
	}
	n := d.length(majorMap)
	m := reflect.MakeMapWithSize(p.typ, min(n, 1024))
	key, elem := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	for range n {
		if err := d.key(p.key, key); err != nil {
			return nil, err
		}
		elem.SetZero()
		below, err := d.value(p.elem, elem)
		if err != nil {
			return nil, at(keyStep(key), err)
		}
		m.SetMapIndex(key, elem)
		if below != nil {
			var e encoder
			if err := e.value(p.key, key); err != nil {
				return nil, at("[key]", err)
			}
			k = k.with(string(e.buf), below)
		}
	}
	v.Set(m)
	return k, nil
}

func (d *decoder) key(p *plan, key reflect.Value) error {
	key.SetZero()
	was := d.inKey
	d.inKey = true
	_, err := d.value(p, key)
	d.inKey = was
	if err == nil && (d.damaged || p.class != classString && p.class != classInt && !key.Comparable()) {
		err = errDamaged
	}
	if err != nil {
		return at("[key]", err)
	}
	return nil
}

func (d *decoder) structure(p *plan, v reflect.Value) (k *kept, err error) {
	if d.major() != majorMap {
		return nil, d.mismatch(p)
	}
	var few [32]bool
	found := append(few[:0], make([]bool, len(p.fields))...)
	var dropped []string
	var unknown []byte // of a protobuf message
	next := 0          // the likely index of the next field
	for range d.length(majorMap) {
		if next == len(p.fields) || !d.acceptItem(p.fields[next].key) {
			if !d.isString() {
				return nil, fmt.Errorf("the stored value is a map, which does not fit %v", p.typ)
			}
			key := d.item()
			if p.unknown != nil && bytes.Equal(key, unknownKey) && d.isString() {
				unknown = d.bytes()
				continue
			}
			i, ok := slices.BinarySearchFunc(p.fields, key, func(f *field, key []byte) int { return bytes.Compare(f.key, key) })
			if !ok {
				i, ok = d.fieldOfTerm(p, key)
			}
			if !ok {
				k, err = d.unknown(p, k, key)
				if err != nil {
					return nil, err
				}
				if d.rules.drops(p, stringOf(key)) && len(dropped) < maxGaps {
					dropped = append(dropped, stringOf(key))
				}
				continue
			}
			next = i
		}
		f := p.fields[next]
		if found[next] {
			return nil, errDamaged
		}
		found[next] = true
		next++
		below, err := d.field(p, f, f.in(v))
		if err != nil {
			return nil, at("."+f.goPath, err)
		}
		if below != nil {
			k = k.with(string(f.key), below)
		}
	}
	if k != nil && !sortEntries(k.fields) {
		return nil, errDamaged
	}
	p.clearUnknown(v)
	if unknown != nil {
		if err := p.setUnknown(v, unknown); err != nil {
			return nil, err
		}
	}
	if d.audit != nil {
		if k == nil && !slices.Contains(found, false) {
			return nil, nil
		}
		return nil, d.reconcile(p, v, k, found)
	}
	for i, f := range p.fields {
		if !found[i] {
			d.lacks(p, f, k, dropped)
		}
	}
	return k, nil
}

func (d *decoder) field(p *plan, f *field, v reflect.Value) (*kept, error) {
	if d.major() == majorTag && !p.root && d.acceptTag(tagTerm) {
		return d.term(f.plan, v, &f.decl)
	}
	return d.value(f.plan, v)
}

// unknown keeps the value of a field that p does not have.
func (d *decoder) unknown(p *plan, k *kept, key []byte) (*kept, error) {
	value := d.item()
	switch {
	case d.damaged:
		return nil, errDamaged
	case d.inKey: // keys that differ only in it would overwrite each other
		return nil, errors.New("the stored key has the unknown field " + stringOf(key))
	case d.rules.drops(p, stringOf(key)):
		d.drops = true
		return k, nil
	case k == nil:
		k = &kept{}
	}
	value, err := withoutRows(value)
	k.fields = append(k.fields, entry{bytes.Clone(key), bytes.Clone(value)})
	return k, err
}

// lacks notes that the input has no value for f.
func (d *decoder) lacks(p *plan, f *field, k *kept, dropped []string) {
	d.missing = true
	note := func(gap Gap) {
		if len(d.gaps) < maxGaps && !slices.Contains(d.gaps, gap) {
			d.gaps = append(d.gaps, gap)
		}
	}
	for _, name := range dropped {
		note(Gap{Struct: p.typ, Stored: name, Field: f.name, Dropped: true})
	}
	for i := 0; k != nil && i < min(len(k.fields), maxGaps); i++ {
		e := k.fields[i]
		note(Gap{Struct: p.typ, Stored: stringOf(e.key), Field: f.name, Similar: f.plan.fits(familyOfItem(e.value))})
	}
}
