// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Column has the values of one field, in all structs that a path leads to through pointers, containers and interfaces.
// It leaves out the fields of nested structs, which have columns of their own.
//
// Two values of one type are equal if and only if the columns that both have are equal. For values of two builds, that
// compares the fields which both know.
type Column struct {
	// Path has the keys that the fields have on the wire, and is "" for the value itself.
	Path   string
	Values []byte
}

// Columns splits a value for which Content has succeeded. It returns nil if there are more than limit columns. Times
// count only if times is set.
func Columns(v reflect.Value, times bool, limit int) []Column {
	if !v.IsValid() {
		return nil
	}
	p, err := planOf(v.Type())
	s := splitter{encoder: encoder{omitZero: true, omitTimes: !times, compactJSON: true, lossy: true}, limit: limit}
	s.columns = make([]Column, 1, 4)
	if err != nil || !s.split(0, p, addressable(v)) {
		return nil
	}
	return s.columns
}

type splitter struct {
	encoder
	columns []Column
	below   []step // of columns[1:]
	limit   int
}

// step leads from a column to one below it.
type step struct {
	parent int
	name   string
}

// column returns the index of a column below parent, or -1 if there are too many.
func (s *splitter) column(parent int, name string) int {
	if i := slices.Index(s.below, step{parent, name}); i >= 0 {
		return i + 1
	}
	if len(s.columns) == s.limit {
		return -1
	}
	s.below = append(s.below, step{parent, name})
	s.columns = append(s.columns, Column{Path: s.columns[parent].Path + "." + name})
	return len(s.below)
}

// whole adds v to a column without splitting it.
func (s *splitter) whole(column int, p *plan, v reflect.Value) bool {
	s.buf = s.columns[column].Values
	err := s.value(p, v)
	s.columns[column].Values = s.buf
	return err == nil
}

// split adds v to a column and those below it. It reports false if that fails.
func (s *splitter) split(column int, p *plan, v reflect.Value) bool {
	if column < 0 {
		return false
	}
	mark := func(major byte, n int) { s.columns[column].Values = appendLen(s.columns[column].Values, major, n) }
	switch kind := v.Kind(); {
	case p.class == classTime && s.omitTimes:
		mark(majorTag, tagTime)
	case p.class == classStruct && s.omitTimes && protomsg.IsTimestamp(p.typ):
		mark(majorMap, 0) // as for any struct, so it agrees with stored columns that also have its fields
	case p.class == classStruct:
		mark(majorMap, 0)
		for _, f := range p.fields {
			if !s.split(s.column(column, f.wireKey), f.plan, f.in(v)) {
				return false
			}
		}
	case p.class == classList && (kind == reflect.Array || !v.IsNil()):
		mark(majorArray, v.Len())
		for i := range v.Len() {
			if !s.split(column, p.elem, v.Index(i)) {
				return false
			}
		}
	case p.class == classMap && !v.IsNil():
		mark(majorMap, v.Len())
		return s.splitMap(column, p, v)
	case p.class == classPointer && !v.IsNil():
		if p.elem.class == classPointer || p.elem.typ.Kind() == reflect.Interface || p.elem.elem != nil ||
			p.elem.class == classBytes { // it may be nil
			mark(majorTag, tagPointer)
		}
		return s.split(column, p.elem, v.Elem())
	case p.class == classInterface && !v.IsNil():
		t := v.Elem().Type()
		name, err := appendType(nil, t, 0)
		content, unfit := dynamicPlan(t)
		if err != nil || unfit != nil || content.inner().class != classStruct && content.inner().class != classInterface {
			return s.whole(column, p, v)
		}
		if stored, ok := typereg.StoredName(content.pointee().typ); ok { // without the Go name of a shared one
			name = []byte(stored)
		}
		s.columns[column].Values = appendBytes(appendTag(s.columns[column].Values, tagTyped), name)
		if content.inner().class == classStruct {
			column = s.column(column, string(name))
		}
		return s.split(column, content, addressable(v.Elem()))
	default:
		return s.whole(column, p, v)
	}
	return true
}

func (s *splitter) splitMap(column int, p *plan, v reflect.Value) bool {
	type element struct {
		key   []byte
		value reflect.Value
	}
	elements := make([]element, 0, v.Len())
	for it := v.MapRange(); it.Next(); {
		s.buf = nil
		if s.value(p.key, addressable(it.Key())) != nil {
			return false
		}
		elements = append(elements, element{s.buf, addressable(it.Value())})
	}
	coldsort.Sort(elements, func(a, b element) int { return bytes.Compare(a.key, b.key) })
	for _, e := range elements {
		s.columns[column].Values = append(s.columns[column].Values, e.key...)
		if !s.split(column, p.elem, e.value) {
			return false
		}
	}
	return true
}

// ancestor is a guess at what a type was in an earlier build.
type ancestor struct {
	lacks []*field
	// spell, if set, turns the key in a field's etf tag into the name that the field had.
	spell func(key string) string
	// written collects the fields that are encoded, if it is not nil.
	written *[]*field
}

// fields returns those that the ancestor of a struct has, with its keys and in their order.
func (a *ancestor) fields(p *plan) []*field {
	list := slices.DeleteFunc(slices.Clone(p.fields), func(f *field) bool { return slices.Contains(a.lacks, f) })
	for i, f := range list {
		if a.spell != nil && f.hint != nil {
			earlier := *f
			earlier.key = appendString(nil, a.spell(f.wireKey))
			list[i] = &earlier
		}
	}
	coldsort.Sort(list, func(a, b *field) int { return bytes.Compare(a.key, b.key) })
	return list
}

// EarlierContents returns up to limit guesses at what Content returned for the same message in an earlier build: one
// that lacked a field or the last few fields, or that named fields as their etf tags do.
func EarlierContents(v reflect.Value, times bool, limit int) (list [][]byte) {
	if !v.IsValid() {
		return nil
	}
	p, err := planOf(v.Type())
	if err != nil {
		return nil
	}
	v = addressable(v)
	content := func(a *ancestor) []byte {
		e := encoder{omitZero: true, omitTimes: !times, lossy: true, ancestor: a}
		_ = e.value(p, v) // a partial result matches nothing
		return e.buf
	}
	var written []*field
	own := content(&ancestor{written: &written})
	coldsort.Stable(written, func(a, b *field) int { return slices.Compare(a.index, b.index) })
	direct := slices.DeleteFunc(slices.Clone(written), func(f *field) bool { return !slices.Contains(p.pointee().fields, f) })

	lacking := [][]*field{nil}
	for i := range written {
		lacking = append(lacking, written[len(written)-1-i:][:1])
		if i+2 <= len(direct) {
			lacking = append(lacking, direct[len(direct)-2-i:])
		}
	}
	spellings := []func(string) string{nil}
	if slices.ContainsFunc(written, func(f *field) bool { return f.hint != nil }) {
		spellings = append(spellings, func(key string) string { return camel(key, nil) },
			func(key string) string { return camel(key, initialisms) })
	}
	for _, lacks := range lacking {
		for _, spell := range spellings {
			if len(list) == limit {
				return list
			}
			if lacks == nil && spell == nil {
				continue
			}
			c := content(&ancestor{lacks: lacks, spell: spell})
			if !bytes.Equal(c, own) && !slices.ContainsFunc(list, func(o []byte) bool { return bytes.Equal(o, c) }) {
				list = append(list, c)
			}
		}
	}
	return list
}

var initialisms = []string{"id", "ip", "sku", "url", "uri", "uuid", "api", "http", "json", "ttl", "vat", "iban"}

// camel reverses etfFields.FieldKey. It writes the given words in capitals.
func camel(key string, capitals []string) string {
	var name strings.Builder
	for word := range strings.SplitSeq(key, "_") {
		n := min(len(word), 1)
		if slices.Contains(capitals, word) {
			n = len(word)
		}
		name.WriteString(strings.ToUpper(word[:n]) + word[n:])
	}
	return name.String()
}
