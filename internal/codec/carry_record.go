// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"slices"
	"time"
)

// record is the struct that a node is or holds. It is zero for any other node.
type record struct {
	plan   *plan
	fields []node // parallel to plan.fields
}

func (n node) record() record {
	p, _, children := n.open()
	if p != nil && p.class == classInterface && len(children) == 1 {
		p, _, children = children[0].open()
	}
	if p == nil || p.class != classStruct {
		return record{}
	}
	return record{p, children}
}

func records(list []node) []record {
	out := make([]record, len(list))
	for i, n := range list {
		out[i] = n.record()
	}
	return out
}

// value is the encoding of a field that is not zero.
type value struct {
	field *field
	data  string
}

// isCommonplace reports whether v is true or a number up to 23, which unrelated elements often share.
func (v value) isCommonplace() bool { return len(v.data) == 1 }

func (r record) values() (list []value) {
	for i, f := range r.fields {
		if !isEmptyItem(f.data) {
			list = append(list, value{r.plan.fields[i], string(f.data)})
		}
	}
	return list
}

// valueOf reports false if f is nil or its value is zero.
func (r record) valueOf(f *field) (value, bool) {
	if f == nil {
		return value{}, false
	}
	data := r.fields[slices.Index(r.plan.fields, f)].data
	return value{f, string(data)}, !isEmptyItem(data)
}

func (r record) id() (value, bool) {
	if r.plan == nil {
		return value{}, false
	}
	return r.valueOf(r.plan.id)
}

func (r record) label() (value, bool) {
	if r.plan == nil {
		return value{}, false
	}
	return r.valueOf(r.plan.label)
}

// replacedBy reports whether now is certainly another struct: its type differs, or it lacks the id of r.
func (r record) replacedBy(now record) bool {
	id, hasID := r.id()
	other, _ := now.id()
	return r.plan != now.plan || hasID && id != other
}

// relabeled reports whether r has a label, and now does not have the same.
func (r record) relabeled(now record) bool {
	label, hasLabel := r.label()
	other, _ := now.label()
	return hasLabel && label != other
}

// changedFields returns the indexes of the fields that differ in now, which has the same type.
func (r record) changedFields(now record) (list []int) {
	for i, f := range r.fields {
		if !bytes.Equal(f.data, now.fields[i].data) {
			list = append(list, i)
		}
	}
	return list
}

// shared returns the values that now has too. It has the same type.
func (r record) shared(now record) (list []value) {
	for i, f := range r.fields {
		if bytes.Equal(f.data, now.fields[i].data) && !isEmptyItem(f.data) {
			list = append(list, value{r.plan.fields[i], string(f.data)})
		}
	}
	return list
}

// unrelated reports whether two structs of one type have several fields and a label, and nothing in common.
func (r record) unrelated(now record) bool {
	return len(r.fields) > 1 && r.plan.label != nil && len(r.changedFields(now)) == len(r.fields)
}

// holders has for each key the index of the element that has it, or several.
type holders[K comparable] map[K]int

const several = -1

func (h holders[K]) add(key K, i int) {
	if other, ok := h[key]; ok && other != i {
		i = several
	}
	h[key] = i
}

func (h holders[K]) has(key K) bool {
	_, ok := h[key]
	return ok
}

func (h holders[K]) only(key K) (int, bool) {
	i, ok := h[key]
	return i, ok && i != several
}

func valuesOf(list []record, include func(int) bool) holders[value] {
	h := holders[value]{}
	for i, r := range list {
		if !include(i) {
			continue
		}
		for _, v := range r.values() {
			h.add(v, i)
		}
	}
	return h
}

var zeroTime = appendTime(nil, time.Time{})

// isEmptyItem is isZeroItem, also for times and structs. A map counts as a struct.
func isEmptyItem(item []byte) bool {
	r := reader{rest: item}
	return r.acceptZero(0)
}

func (r *reader) acceptZero(depth int) bool {
	if r.major() != majorMap || depth > maxDepth {
		item := r.item()
		return item != nil && isZeroItem(item) || bytes.Equal(item, zeroTime)
	}
	for range r.length(majorMap) {
		r.item()
		if !r.acceptZero(depth + 1) {
			return false
		}
	}
	return true
}

// isZero reports whether a build that knows the fields of k would read the same without them.
func (k *kept) isZero() bool {
	if k == nil {
		return true
	}
	for _, child := range k.below {
		if !child.isZero() {
			return false
		}
	}
	return !slices.ContainsFunc(k.fields, func(e entry) bool { return !isEmptyItem(e.value) })
}
