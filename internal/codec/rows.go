// SPDX-License-Identifier: Apache-2.0

package codec

// A row of a table in package db has no tracker: it is decoded for one transaction and encoded in another. So the
// unknown fields of a new value come from the row that it replaces.

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/internal/typereg"
)

// Rows encodes and decodes the values of one table. It never changes.
type Rows struct {
	typ     *Type
	rules   *Rules
	history []Schema
	unknown []string // see Unknown
	changed bool     // the history has another schema than that of typ
	direct  bool     // package etf reads a term correctly, or not at all
	structs bool     // see HasStructs
}

// Rows returns the codec of a table whose values have the schemas of a history, oldest first.
func (t *Type) Rows(dropped []string, history []Schema) (*Rows, error) {
	rules, err := t.Rules(dropped, history)
	if err != nil {
		return nil, err
	}
	r := &Rows{typ: t, rules: rules, history: history, direct: t.hasTerm() && !t.hasStoredNames()}
	t.walk(func(p *plan, _ string) { r.structs = r.structs || p.class == classStruct })
	own := t.Schema().Marshal()
	for _, s := range history {
		r.changed = r.changed || !bytes.Equal(s.Marshal(), own)
		s.align(t.plan, func(i int, p *plan, where location) bool {
			if s.shapes[i].Class == classStruct && p.class == classStruct {
				r.compare(s.shapes[i], p, where)
			}
			return true
		})
	}
	for p, names := range rules.dropped { // a field that no schema has is known only by its key in a term
		for _, name := range names {
			rules.dropped[p] = append(rules.dropped[p], etfFields.FieldKey(name))
		}
	}
	return r, nil
}

// HasStructs reports whether the type is or contains a struct, which may have other fields in another build.
func (r *Rows) HasStructs() bool { return r.structs }

// compare takes note of how a struct differs in another build.
func (r *Rows) compare(other shape, p *plan, where location) {
	for _, name := range sortedKeys(other.Fields) {
		path := where.below(name).path
		if p.fieldNamed(name) == nil && !r.rules.drops(p, name) && !slices.Contains(r.unknown, path) {
			r.unknown = append(r.unknown, path)
		}
	}
	// A tuple of that build would fit, and fill the wrong fields.
	if order := tupleOrder(p.typ); len(order) == len(other.Order) && !slices.Equal(order, other.Order) {
		r.direct = false
	}
}

// Unknown returns the paths of the fields that other builds store, and that this one neither has nor drops.
func (r *Rows) Unknown() []string { return r.unknown }

// recentRows is how many schemas a rename is measured against: the last one may have been rolled back.
const recentRows = 2

// Check returns why the type cannot take over the rows of the history, or nil.
func (r *Rows) Check() error {
	recent := r.history[max(0, len(r.history)-recentRows):]
	return r.typ.Check(History{All: r.history, Recent: recent, Rows: true}, r.rules)
}

// IsTerm reports whether a stored value is an Erlang term.
func IsTerm(data []byte) bool { return len(data) > 0 && data[0] == termVersion }

// Decode reads a row in either form into the zero value that ptr points to. It reports whether it has noticed fields
// that the type lacks.
func (r *Rows) Decode(data []byte, ptr any) (unknown bool, err error) {
	v := reflect.ValueOf(ptr).Elem()
	if r.direct && IsTerm(data) {
		skipped, err := etfFields.Unmarshal(data, ptr)
		if err == nil && skipped { // it may be a dropped field
			was, _ := r.split(data) // what cannot be split cannot be kept
			return was.kept != nil, nil
		}
		if err == nil || !r.changed {
			return false, err
		}
		v.SetZero() // it may be a tuple with more or fewer fields
	}
	k, err := r.typ.unmarshalKept(&decoder{rules: r.rules, wireKeys: true}, data, v)
	return k != nil, err
}

// Encode returns the stored form of the addressable v, with the unknown fields of old, the row that it replaces. old
// may be nil. The error of a value that exceeds the limit matches ErrTooLarge.
func (r *Rows) Encode(v reflect.Value, old []byte, limit Limit) ([]byte, error) {
	e := encoder{buf: append(make([]byte, 0, rowCapacity), magic...), limit: limit.Bytes}
	err := e.whole(r.typ.plan, v)
	if errors.Is(err, errLimit) {
		return nil, e.explain(r.typ.plan, v, limit.name(v.Type()), limit.Bytes, remedyRow)
	}
	if err != nil {
		return nil, err
	}
	known := e.buf[len(magic):]
	k, err := r.carry(old, known)
	if err != nil || k == nil {
		return e.buf, err
	}
	return k.splice([]byte(magic), known), nil
}

const (
	rowCapacity = 128
	remedyRow   = "divide it into several rows, or " + remedyReference
)

// carry returns the unknown fields of the row old, as they belong to known, the encoding of its successor.
func (r *Rows) carry(old, known []byte) (*kept, error) {
	if old == nil {
		return nil, nil
	}
	was, err := r.split(old)
	if err != nil {
		return nil, fmt.Errorf("the row may have fields of another build, and cannot be read: %w; to replace it all "+
			"the same, delete it first", err)
	}
	if was.kept == nil {
		return nil, nil
	}
	var c carrier
	root := c.root()
	c.pair(was, node{r.typ.plan, known, nil}, root, stateKey)
	if err := c.finish(); err != nil {
		return nil, err
	}
	return root.child(stateKey), nil
}

// split separates the known and the unknown fields of a row. Without unknown ones, the result is zero.
func (r *Rows) split(data []byte) (node, error) {
	v := reflect.New(r.typ.plan.typ).Elem()
	k, err := r.typ.unmarshalKept(&decoder{rules: r.rules, wireKeys: true}, data, v)
	if err != nil || k == nil {
		return node{}, err
	}
	e := encoder{lossy: true}
	err = e.value(r.typ.plan, v)
	return node{r.typ.plan, e.buf, k}, err
}

// UnknownIn returns the sorted paths of the fields of a row that the type neither has nor drops.
func (r *Rows) UnknownIn(data []byte) ([]string, error) {
	if unknown, err := r.Decode(data, reflect.New(r.typ.plan.typ).Interface()); err != nil || !unknown {
		return nil, err
	}
	root, err := r.split(data)
	if err != nil {
		return nil, err
	}
	paths := root.appendUnknown(nil, "")
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// appendUnknown appends the paths of the unknown fields in and below n, as Type.Rules takes them.
func (n node) appendUnknown(paths []string, prefix string) []string {
	if n.kept == nil {
		return paths
	}
	for _, e := range n.kept.fields {
		paths = append(paths, prefix+stringOf(e.key))
	}
	p, _, children := n.open()
	for i, child := range children {
		below := prefix
		switch p.class {
		case classStruct:
			below += p.fields[i].name + "."
		case classInterface:
			for name, t := range typereg.Stored() {
				if t == child.plan.pointee().typ {
					below = prefix + name + "."
				}
			}
		}
		paths = child.appendUnknown(paths, below)
	}
	return paths
}

// fieldOfTerm finds the field that a kept term belongs to. A build that lacks a field knows only its key in the term.
func (d *decoder) fieldOfTerm(p *plan, key []byte) (int, bool) {
	if ahead := d.reader; !d.wireKeys || !ahead.acceptTag(tagTerm) {
		return 0, false
	}
	name := stringOf(key)
	i := slices.IndexFunc(p.fields, func(f *field) bool { return f.wireKey == name })
	return i, i >= 0
}
