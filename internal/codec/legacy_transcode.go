// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// transcoder turns an Erlang term into CBOR as far as it consists of structs and containers. The rest stays a term,
// under tagTerm. Its purpose is to give names to the elements of tuples: the decoder then treats added, unknown and
// dropped fields as it does in current data, and the structs need not be registered any more.
type transcoder struct {
	d     *etf.Decoder
	buf   []byte
	rules *Rules
	depth int
}

// options returns the options of a field's etf tag.
func options(decl *reflect.StructField) string {
	_, list, _ := strings.Cut(decl.Tag.Get("etf"), ",")
	return list
}

// atom returns the next term if it is an atom, without consuming it.
func (t *transcoder) atom() etf.Atom {
	if t.d.Peek() != etf.KindAtom {
		return ""
	}
	defer t.d.SetPos(t.d.Pos())
	atom, _ := t.d.Atom()
	return atom
}

func (t *transcoder) isNil() bool { return t.atom() == "nil" || t.atom() == "undefined" }

// isLeaf reports whether package etf must decode the next term.
func (t *transcoder) isLeaf(p *plan, decl *reflect.StructField) bool {
	p = p.pointee()
	if decl != nil {
		for option := range strings.SplitSeq(options(decl), ",") {
			switch option {
			case "", "omitempty", "nil", "undefined", "required", "map":
			case "tuple", "keyword":
				if !holdsStructsOnly(p) {
					return true
				}
			default:
				if !strings.HasPrefix(option, "record=") {
					return true
				}
			}
		}
	}
	if reflect.PointerTo(p.typ).Implements(reflect.TypeFor[etf.TermUnmarshaler]()) || strings.HasSuffix(p.typ.PkgPath(), "banyan/etf") {
		return true
	}
	switch kind := t.d.Peek(); p.class {
	case classStruct:
		return !slices.Contains([]etf.Kind{etf.KindTuple, etf.KindMap, etf.KindList, etf.KindNil, etf.KindAtom}, kind)
	case classList:
		return kind != etf.KindList && kind != etf.KindNil
	case classMap, classTable:
		return kind != etf.KindMap
	case classInterface:
		return p.typ.NumMethod() == 0 || t.record(p) == nil
	}
	return true
}

// holdsStructsOnly reports whether p is a struct, or slices of one. A tag that names a form also applies to arrays and
// maps.
func holdsStructsOnly(p *plan) bool {
	for n := 0; n < 100 && (p.class == classPointer || p.class == classList && p.typ.Kind() == reflect.Slice); n++ {
		p = p.elem
	}
	return p.class == classStruct
}

// record returns the registered implementation of iface whose tuple is next, or nil.
func (t *transcoder) record(iface *plan) reflect.Type {
	defer t.d.SetPos(t.d.Pos())
	if t.d.Peek() == etf.KindTuple {
		_, _ = t.d.TupleHeader() // after an error there is no atom
	}
	found, _ := registered(string(t.atom()), "", iface.typ)
	return found
}

func (t *transcoder) leaf() error {
	rest := t.d.Rest()
	if err := t.d.Skip(); err != nil {
		return err
	}
	t.buf = appendBytes(appendTag(t.buf, tagTerm), rest[:len(rest)-t.d.Len()])
	return nil
}

func (t *transcoder) value(p *plan, decl *reflect.StructField) error {
	if t.isLeaf(p, decl) {
		return t.leaf()
	}
	if t.isNil() {
		t.buf = append(t.buf, itemNull)
		return t.d.Skip()
	}
	t.depth++
	if t.depth > maxDepth {
		return errDamaged
	}
	defer func() { t.depth-- }()
	for end := p.pointee(); p != end; p = p.elem {
		t.buf = appendTag(t.buf, tagPointer) // an empty list is nil, and the pointer to it is not
	}
	switch p.class {
	case classList:
		return t.list(p)
	case classMap, classTable:
		return t.mapping(p)
	case classInterface:
		content, err := dynamicPlan(t.record(p))
		if err == nil {
			t.buf, err = appendType(appendLen(appendTag(t.buf, tagTyped), majorArray, 2), content.typ, 0)
		}
		if err != nil {
			return err
		}
		return t.value(content, nil)
	}
	head := t.beginStruct()
	n, err := t.fields(p.typ, p.layout, t.rules.ordersOf(p))
	t.endStruct(head, n)
	return err
}

func (t *transcoder) list(p *plan) error {
	n, err := t.d.ListHeader()
	if n == 0 { // nil and empty slices had one term
		t.buf = append(t.buf, itemNull)
		return err
	}
	t.buf = appendLen(t.buf, majorArray, n)
	for i := range n {
		if err := t.value(p.elem, nil); err != nil {
			return at(fmt.Sprintf("[%d]", i), err)
		}
	}
	return t.d.ListEnd()
}

func (t *transcoder) mapping(p *plan) error {
	n, err := t.d.MapHeader()
	if n == 0 { // nil and empty maps had one term
		t.buf = append(t.buf, itemUndefined)
		return err
	}
	t.buf = appendLen(t.buf, majorMap, n)
	for range n {
		if err := t.value(p.key, nil); err != nil {
			return at("[key]", err)
		}
		if err := t.value(p.elem, nil); err != nil {
			return at("[]", err)
		}
	}
	return nil
}

// beginStruct writes the head of a map whose length endStruct fills in.
func (t *transcoder) beginStruct() int {
	t.buf = append(t.buf, majorMap|26, 0, 0, 0, 0)
	return len(t.buf) - 4
}

func (t *transcoder) endStruct(head, n int) { binary.BigEndian.PutUint32(t.buf[head:], uint32(n)) }

// fields writes the entries of a struct in any of its forms, and returns their number.
func (t *transcoder) fields(typ reflect.Type, layout []member, earlier [][]string) (n int, err error) {
	switch t.d.Peek() {
	case etf.KindTuple:
		return t.tuple(typ, layout, earlier)
	case etf.KindAtom: // a record without fields
		return 0, t.d.Skip()
	}
	keyword, count := t.d.Peek() != etf.KindMap, 0
	if keyword {
		count, err = t.d.ListHeader()
	} else {
		count, err = t.d.MapHeader()
	}
	seen := map[*member]bool{}
	for i := 0; i < count && err == nil; i++ {
		if keyword {
			if size, err := t.d.TupleHeader(); size != 2 || err != nil {
				return 0, fmt.Errorf("the stored value is a list, which does not fit %v", typ)
			}
		}
		var key etf.Atom
		key, err = t.d.Atom()
		if err != nil {
			return 0, fmt.Errorf("the stored value is a map, which does not fit %v", typ)
		}
		if key == "__struct__" {
			err = t.d.Skip()
			continue
		}
		m, name := memberByKey(layout, earlier, string(key))
		var added int
		added, err = t.member(m, name, false)
		n, seen[m] = n+added, true
	}
	if err == nil && keyword && count > 0 {
		err = t.d.ListEnd()
	}
	for i := range layout {
		if m := &layout[i]; !seen[m] && m.field != nil && strings.Contains(options(&m.decl), "omitempty") {
			t.buf, n = append(append(t.buf, m.field.key...), itemNull), n+1
		}
	}
	return n, err
}

// tuple names the elements by the earliest known order of the struct's fields that has their number.
func (t *transcoder) tuple(typ reflect.Type, layout []member, earlier [][]string) (n int, err error) {
	size, err := t.d.TupleHeader()
	if err != nil {
		return 0, err
	}
	orders := append(slices.Clip(earlier), tupleOrder(typ))
	find := func(n int) int { return slices.IndexFunc(orders, func(o []string) bool { return len(o) == n }) }
	_, form, _ := typereg.Name(typ)
	named := size > 0 && form != typereg.Tuple && !slices.Contains([]etf.Atom{"", "true", "false", "nil", "undefined"}, t.atom())
	if i := find(size); named && form != typereg.Record && find(size-1) < 0 && i >= 0 { // a field may be an atom
		first := findMember(layout, orders[i][0])
		named = first == nil || first.field == nil ||
			!slices.Contains([]class{classString, classInterface, classStruct, classOpaque}, first.field.plan.pointee().class)
	}
	if named {
		size, err = size-1, t.d.Skip()
	}
	i := find(size)
	if i < 0 {
		return 0, fmt.Errorf("an earlier release stored it as a tuple of %d fields, and no build of %v that ran here has "+
			"that many: run a build with the old fields once, and then this one", size, typ)
	}
	for _, name := range orders[i] {
		added, err := t.member(findMember(layout, name), name, false)
		if err != nil {
			return 0, err
		}
		n += added
	}
	return n, err
}

// member writes the entries of m, or if that is nil, of an unknown field. At the top of a state tags had no effect.
func (t *transcoder) member(m *member, name string, top bool) (n int, err error) {
	if m == nil {
		t.buf = appendString(t.buf, name)
		return 1, t.leaf()
	}
	pos, size := t.d.Pos(), len(t.buf)
	n, err = t.declared(m, top)
	if err == nil || top || options(&m.decl) == "" {
		return n, err
	}
	t.d.SetPos(pos) // the tag may have overridden the form that the struct is registered with
	t.buf = t.buf[:size]
	rest, v := t.d.Rest(), reflect.New(m.decl.Type)
	if t.d.Skip() != nil || etfFields.ReadField(m.decl, rest[:len(rest)-t.d.Len()], v.UnsafePointer()) != nil {
		return 0, err
	}
	return t.encode(m, v.Elem())
}

func (t *transcoder) declared(m *member, top bool) (n int, err error) {
	if m.field == nil {
		return t.fields(m.decl.Type, m.embedded, nil)
	}
	decl := &m.decl
	t.buf = append(t.buf, m.field.key...)
	if top {
		decl = nil
	}
	if err := t.value(m.field.plan, decl); err != nil {
		return 0, at("."+m.field.goPath, err)
	}
	return 1, nil
}

// encode writes the entries of m, whose value is v.
func (t *transcoder) encode(m *member, v reflect.Value) (n int, err error) {
	if m.field != nil {
		e := encoder{buf: append(t.buf, m.field.key...), lossy: true}
		err = e.value(m.field.plan, v)
		t.buf = e.buf
		return 1, err
	}
	for i := 0; i < len(m.embedded) && err == nil; i++ {
		var added int
		added, err = t.encode(&m.embedded[i], (&field{index: m.embedded[i].decl.Index}).in(v))
		n += added
	}
	return n, err
}

// tupleOrder returns the names of the elements that a tuple of the struct t has.
func tupleOrder(t reflect.Type) []string {
	order := []string{}
	for f := range t.Fields() {
		if name := storedName(f); name == "-" && typereg.Travels(f) {
			order = append(order, f.Name)
		} else if typereg.Travels(f) {
			order = append(order, name)
		}
	}
	return order
}

func findMember(layout []member, name string) *member {
	if i := slices.IndexFunc(layout, func(m member) bool { return storedName(m.decl) == name }); i >= 0 {
		return &layout[i]
	}
	return nil
}

// memberByKey finds the field that has a key in a map or keyword list. For an unknown one it returns the best name.
func memberByKey(layout []member, earlier [][]string, key string) (*member, string) {
	for i, m := range layout {
		tagged, _, _ := strings.Cut(m.decl.Tag.Get("etf"), ",")
		if tagged == key || tagged == "" && etfFields.FieldKey(storedName(m.decl)) == key {
			return &layout[i], ""
		}
	}
	for _, name := range slices.Concat(earlier...) {
		if etfFields.FieldKey(name) == key {
			return findMember(layout, name), name
		}
	}
	for i, m := range layout { // package etf ignores place tags
		if tagged, _, _ := strings.Cut(m.decl.Tag.Get("etf"), ","); tagged == "" && etfFields.FieldKey(m.decl.Name) == key {
			return &layout[i], ""
		}
	}
	return nil, key
}
