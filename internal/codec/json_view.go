// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
)

// View is a stored value as the views of a database server show it.
type View struct {
	// Plain is the result of JSON, in which bytes are text or hexadecimal, depending on their content.
	Plain []byte
	// Typed has a json.RawMessage as JSON, and all other bytes in hexadecimal. It is nil if it equals Plain.
	Typed []byte
}

// Shape lists the types that a stored value may have. The format does not tell a json.RawMessage from other bytes, so
// bytes count as one if any of the types says so.
type Shape []*plan

// Shape returns the shape of the values of t.
func (t *Type) Shape() Shape { return Shape{t.plan} }

// ElementShape returns the shape of the elements of all of t's tables.
func (t *Type) ElementShape() (s Shape) {
	t.walk(func(p *plan, _ string) {
		if p.class == classTable {
			s = append(s, p.elem)
		}
	})
	return s
}

// ViewOf renders a stored value. It calls shape only if the value has bytes.
func ViewOf(data []byte, shape func() Shape) View {
	item, err := itemOf(&plan{}, data, nil)
	if err != nil {
		return View{}
	}
	return ItemView(item, shape)
}

// ItemView is ViewOf for the key or the value of a Row.
func ItemView(item []byte, shape func() Shape) View {
	plain, hasBytes := itemJSON(item)
	if hasBytes {
		r := reader{rest: item}
		if typed := ItemJSON(r.tagBytes(nil, shape())); !bytes.Equal(typed, plain) {
			return View{plain, typed}
		}
	}
	return View{Plain: plain}
}

// tagBytes copies an item, and gives each byte string the tag that makes json render it as View.Typed says. json has
// accepted the item, which bounds its depth.
func (r *reader) tagBytes(b []byte, s Shape) []byte {
	switch r.major() {
	case majorBytes:
		data, tag := r.bytes(), uint64(tagBinary)
		if slices.ContainsFunc(s, func(p *plan) bool { return p.pointee().typ == rawMessageType }) && json.Valid(data) {
			tag = tagJSON
		}
		return appendBytes(appendTag(b, tag), data)
	case majorArray:
		n, elem := r.length(majorArray), s.child(nil)
		b = appendLen(b, majorArray, n)
		for range n {
			b = r.tagBytes(b, elem)
		}
		return b
	case majorMap:
		n := r.length(majorMap)
		b = appendLen(b, majorMap, n)
		for range n {
			start := len(b)
			b = r.tagBytes(b, nil)
			b = r.tagBytes(b, s.child(b[start:]))
		}
		return b
	}
	switch typed, ahead := *r, *r; {
	case r.acceptTag(tagPointer), r.acceptTag(tagAmended):
		return r.tagBytes(b, s)
	case ahead.acceptTag(tagTyped) && ahead.accept(majorArray|2):
		*r = ahead
		b = append(appendLen(b, majorArray, 2), r.item()...)
		return r.tagBytes(b, s.content(typed))
	}
	return append(b, r.item()...)
}

// child returns the shape of an element, or of the field with the given encoded name.
func (s Shape) child(key []byte) (child Shape) {
	for _, p := range s {
		p = p.pointee()
		if p.elem != nil {
			child = append(child, p.elem)
		} else if i := slices.IndexFunc(p.fields, func(f *field) bool { return bytes.Equal(f.key, key) }); i >= 0 {
			child = append(child, p.fields[i].plan)
		}
	}
	return child
}

// content returns the shape of the content of an interface, whose type r is about to read.
func (s Shape) content(r reader) Shape {
	iface := &plan{typ: anyType}
	if len(s) == 1 && s[0].typ.Kind() == reflect.Interface {
		iface = s[0]
	}
	if p, err := r.contentPlan(iface); err == nil {
		return Shape{p}
	}
	return nil
}
