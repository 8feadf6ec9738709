// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"
)

// Lacks reports whether loading a stored state would leave a field as the constructor has set it. The elements of
// slices and maps do not count, because they are read into zero values. Data that cannot be read lacks nothing.
func (t *Type) Lacks(data []byte, rules *Rules) bool {
	if IsLegacy(data) {
		item, err := itemOf(t.plan, data, rules)
		if err != nil {
			return false
		}
		d := decoder{rules: rules}
		_, err = d.decode(t.plan, reflect.New(t.plan.typ).Elem(), item)
		return err == nil && d.missing
	}
	item, ok := bytes.CutPrefix(data, []byte(magic))
	r := reader{rest: item}
	return ok && r.lacks(t.plan, 0) && !r.damaged
}

// Lacks is Type.Lacks for the tracker's type.
func (t *Tracker) Lacks(data []byte) bool { return t.typ.Lacks(data, t.rules) }

// lacks consumes an item, unless it reports true. It allocates nothing, because each read of a state calls it.
func (r *reader) lacks(p *plan, depth int) bool {
	for r.acceptTag(tagPointer) {
	}
	p = p.pointee()
	switch {
	case depth > maxDepth:
		r.fail()
	case p.class == classStruct && r.major() == majorMap:
		next := 0 // the fields are stored in their order
		for range r.length(majorMap) {
			if key := r.item(); next == len(p.fields) || !bytes.Equal(key, p.fields[next].key) {
				r.item()
				continue
			}
			if r.lacks(p.fields[next].plan, depth+1) {
				return true
			}
			next++
		}
		return next < len(p.fields)
	case p.class == classList && p.typ.Kind() == reflect.Array && r.major() == majorArray:
		for range r.length(majorArray) {
			if r.lacks(p.elem, depth+1) {
				return true
			}
		}
	default:
		r.item()
	}
	return false
}
