// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/readmostly"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Type is a type whose values can be stored.
type Type struct {
	plan *plan
	// Lossy lists what does not read back equal. Stored data of such a type can still be read, as by place.ReadFields.
	Lossy []error
	// tables has the path to each place.Map, in the order of encoding.
	tables [][]*field
	// open has the parts of a state whose type does not ensure that they can be stored: see Tracker.Accept.
	open []openPart
}

var stateTypes, valueTypes readmostly.Map[reflect.Type, *Type]

// StateType checks the type of a state, which is a pointer. Its unexported fields are not saved.
func StateType(ptr reflect.Type) (*Type, error) {
	if t, ok := stateTypes.Load(ptr); ok {
		return t, nil
	}
	if ptr == nil || ptr.Kind() != reflect.Pointer {
		return nil, errors.New("it is not a pointer: return a pointer to a struct, or give it the methods Snapshot and Restore")
	}
	typereg.NameOneofs(ptr)
	p, err := compile(func(c *compiler) (*plan, error) { return c.root(ptr.Elem()) })
	if err != nil {
		return nil, err
	}
	t, err := newType(p)
	if err == nil {
		t.findOpen(p, nil)
		stateTypes.Store(ptr, t)
	}
	return t, err
}

var errNoExportedField = errors.New("it has no exported field, so nothing would be saved: export them, or give it the " +
	"methods Snapshot and Restore")

func (c *compiler) root(t reflect.Type) (*plan, error) {
	if t.Kind() != reflect.Struct || isTable(t) || hasOpaqueAPI(t) {
		return c.plan(t)
	}
	p := &plan{typ: t, root: true}
	switch err := c.fields(p); {
	case err != nil || len(p.fields) > 0:
		return p, err
	case len(marshalersOf(t)) > 0:
		return c.plan(t)
	case len(p.skipped) == 0 && len(unsavedIn(t, p.layout, "")) == 0: // it has nothing to lose
		return p, nil
	}
	return nil, errors.Join(slices.Concat([]error{errNoExportedField}, p.skipped, unsavedIn(t, p.layout, ""))...)
}

// ValueType checks the type of a message, or of the content of an interface.
func ValueType(typ reflect.Type) (*Type, error) {
	if t, ok := valueTypes.Load(typ); ok {
		return t, nil
	}
	typereg.NameOneofs(typ)
	p, err := planOf(typ)
	if err != nil {
		return nil, err
	}
	t, err := newType(p)
	switch {
	case err != nil:
		return nil, err
	case len(t.Lossy) > 0:
		return nil, t.Lossy[0]
	}
	valueTypes.Store(typ, t)
	return t, nil
}

// position is where in a value a part lies.
type position uint8

const (
	fixed    position = iota // reached from a state through struct fields only
	variable                 // behind a pointer, or in a container
	inKey
	inTableKey
)

func newType(root *plan) (*Type, error) {
	t := &Type{plan: root, Lossy: slices.Clone(root.skipped)}
	type place struct {
		*plan
		position
	}
	var refused error
	seen := map[place]bool{}
	var walk func(p *plan, where position, path string)
	walk = func(p *plan, where position, path string) {
		if seen[place{p, where}] {
			return
		}
		seen[place{p, where}] = true
		if p.class == classTable && where != fixed {
			refused = at(path, errors.New("a place.Map must be a field of the state, or of a struct that the state "+
				"holds by value: use a plain map here, or one place.Map with a struct as its key"))
		}
		if strings.HasPrefix(p.typ.String(), "banyan.Ref[") {
			t.Lossy = append(t.Lossy, at(path, errors.New("a banyan.Ref cannot be read back: store the key of an entity, or a PID")))
		}
		if where >= inKey && p.class == classPointer || where == inTableKey && p.class == classTime {
			err := at(path, fmt.Errorf("a key with a %v is not found again after a restart: use an id or a number", p.typ))
			t.Lossy = append(t.Lossy, err)
			if where == inTableKey {
				refused = err
			}
		}
		p.parts(func(step string, part *plan) {
			switch {
			case step == "[key]" && p.class == classTable:
				walk(part, inTableKey, path+step)
			case step == "[key]":
				walk(part, inKey, path+step)
			case p.class == classStruct:
				walk(part, where, path+step)
			default:
				walk(part, max(where, variable), path+step)
			}
		})
	}
	if root.root {
		walk(root, fixed, "")
		t.findTables(root, nil)
	} else {
		walk(root, variable, "")
	}
	return t, refused
}

func (t *Type) findTables(p *plan, path []*field) {
	if p.class == classTable {
		t.tables = append(t.tables, path)
	}
	for _, f := range p.fields {
		t.findTables(f.plan, append(slices.Clip(path), f))
	}
}

func pathName(path []*field) string {
	var names []string
	for _, f := range path {
		names = append(names, f.goPath)
	}
	return strings.Join(names, ".")
}

// Table returns the path of a field that is a place.Map, or "".
func (t *Type) Table() string {
	if len(t.tables) == 0 {
		return ""
	}
	return pathName(t.tables[0])
}

// Unregistered returns an error for each interface with methods that no registered type implements, and for each
// implementation that cannot be saved.
func (t *Type) Unregistered() (list []error) {
	t.walk(func(p *plan, path string) {
		if p.class != classInterface || p.typ.NumMethod() == 0 {
			return
		}
		found := implementations(p)
		if len(found) == 0 {
			list = append(list, at(path, fmt.Errorf("no registered type implements %v: call banyan.RegisterType for each "+
				"type that it holds, or %s", p.typ, remedyExclude)))
		}
		for _, name := range sortedKeys(found) {
			if _, err := dynamicPlan(found[name]); err != nil {
				list = append(list, at(path, err))
			}
		}
	})
	return list
}

// walk calls f once for each plan in the type, and in the implementations of its interfaces.
func (t *Type) walk(f func(p *plan, path string)) {
	seen := map[*plan]bool{}
	var visit func(p *plan, path string)
	visit = func(p *plan, path string) {
		if seen[p] {
			return
		}
		seen[p] = true
		f(p, path)
		p.parts(func(step string, part *plan) { visit(part, path+step) })
		for _, m := range p.members() {
			visit(m.plan, fmt.Sprintf("%s.(%v)", path, m.plan.typ))
		}
	}
	visit(t.plan, "")
}

// members returns the implementations of an interface as if they were fields.
func (p *plan) members() (list []*field) {
	found := implementations(p)
	for _, name := range sortedKeys(found) {
		if content, err := dynamicPlan(found[name]); err == nil {
			list = append(list, &field{name: name, plan: content})
		}
	}
	return list
}

// Marshal encodes a message of a type that ValueType returned.
func (t *Type) Marshal(v reflect.Value) ([]byte, error) { return t.Append(nil, v) }

// Append is Marshal onto b.
func (t *Type) Append(b []byte, v reflect.Value) ([]byte, error) {
	return t.AppendWithin(b, v, Limit{})
}

func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// Content returns bytes that are equal for equal values. Fields that are zero do not count, so they are also equal in
// a build that has more fields. Neither do fields that are times, unless times is set.
func Content(v reflect.Value, times bool) ([]byte, error) {
	if !v.IsValid() {
		return nil, nil
	}
	p, err := planOf(v.Type())
	if err != nil {
		return nil, err
	}
	e := encoder{omitZero: true, omitTimes: !times, lossy: true}
	err = e.value(p, addressable(v))
	return e.buf, err
}

// Unmarshal decodes the result of Marshal, or an Erlang term, into the addressable v. It ignores unknown fields.
func (t *Type) Unmarshal(data []byte, v reflect.Value, rules *Rules) error {
	return t.unmarshal(&decoder{rules: rules}, data, v)
}

func (t *Type) unmarshal(d *decoder, data []byte, v reflect.Value) error {
	_, err := t.unmarshalKept(d, data, v)
	return err
}

func (t *Type) unmarshalKept(d *decoder, data []byte, v reflect.Value) (*kept, error) {
	item, ok := bytes.CutPrefix(data, []byte(magic))
	if !ok && len(data) > 0 && data[0] == termVersion {
		item = appendBytes(appendTag(nil, tagTerm), data[1:])
	} else if !ok {
		return nil, errDamaged
	}
	return d.decode(t.plan, v, item)
}

// Read sets the saved fields of the addressable state v that data has, or none after an error.
func (t *Type) Read(data []byte, v reflect.Value) error {
	item, err := itemOf(t.plan, data, nil)
	if err == nil {
		_, err = t.read(&decoder{}, item, v)
	}
	return err
}

func (t *Type) read(d *decoder, item []byte, v reflect.Value) (*kept, error) {
	scratch := reflect.New(t.plan.typ).Elem()
	t.copySaved(scratch, v)
	k, err := d.decode(t.plan, scratch, item)
	if err == nil {
		t.copySaved(v, scratch)
	}
	return k, err
}

// copySaved does not touch unexported fields, which another goroutine of the process may be using.
func (t *Type) copySaved(to, from reflect.Value) {
	if !t.plan.root {
		to.Set(from)
		return
	}
	for _, f := range t.plan.fields {
		f.in(to).Set(f.in(from))
	}
	for _, f := range t.plan.unknown {
		f.in(to).Set(f.in(from))
	}
}
