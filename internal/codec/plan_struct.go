// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/protomsg"
)

// field is a saved field of a struct. The fields of embedded structs count as those of the outer one.
type field struct {
	name    string // as it is stored
	key     []byte // name, encoded
	goPath  string // the Go name, behind those of the structs that it is embedded by
	index   []int
	decl    reflect.StructField
	plan    *plan
	hidden  bool // a state has it by an embedded unexported struct, which earlier releases did not save
	machine bool // it is the state of a statem.Machine

	wireKey string // its key in a map between nodes
	hint    []byte // an encoded entry with wireKey, if that does not follow from name
}

// member is a direct field of a struct: a saved field, or an embedded struct.
type member struct {
	decl     reflect.StructField
	field    *field
	embedded []member // if field is nil
}

// storedName is the name that a field has unless another one shadows it.
func storedName(f reflect.StructField) string {
	if name := f.Tag.Get("place"); name != "" {
		return name
	}
	return f.Name
}

// excluded reports whether a field is not part of the value.
func excluded(f reflect.StructField) bool {
	tag := f.Tag.Get("place")
	return tag == "-" || tag == "" && f.Tag.Get("etf") == "-" || f.Name == "_" || isLock(f)
}

func isLock(f reflect.StructField) bool {
	return f.Type == reflect.TypeFor[sync.Mutex]() || f.Type == reflect.TypeFor[sync.RWMutex]()
}

func pointsToLock(t reflect.Type) bool {
	return pointsToFields(t) && slices.ContainsFunc(reflect.VisibleFields(t.Elem()), isLock)
}

// in returns the field within v, which is addressable.
func (f *field) in(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		v = v.Field(i)
	}
	if !v.CanSet() { // it is unexported
		return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	}
	return v
}

func (p *plan) fieldNamed(name string) *field {
	for _, f := range p.fields {
		if f.name == name {
			return f
		}
	}
	return nil
}

func (c *compiler) fields(p *plan) (err error) {
	p.class = classStruct
	p.layout, err = c.members(p, p.typ, nil, "", p.root)
	if err != nil {
		return err
	}
	if err := nameFields(p.fields); err != nil {
		return err
	}
	p.id, p.label = identity(p.fields)
	for _, f := range p.fields {
		if f.hint != nil {
			p.hinted = append(p.hinted, f)
		}
	}
	coldsort.Sort(p.fields, func(a, b *field) int { return bytes.Compare(a.key, b.key) })
	return nil
}

// members adds the fields of t, which lies at index in the struct of p, to p. If private is set, unexported fields are
// the process's own and are not saved. Elsewhere they would silently be lost.
func (c *compiler) members(p *plan, t reflect.Type, index []int, prefix string, private bool) (list []member, err error) {
	if isMachine(t) {
		return nil, at(strings.TrimSuffix("."+prefix, "."), errMisplacedMachine)
	}
	for i := range t.NumField() {
		decl := t.Field(i)
		if decl.Name == "unknownFields" && protomsg.Is(t) {
			p.unknown = append(p.unknown, &field{goPath: prefix + decl.Name, index: append(slices.Clip(index), i), decl: decl})
		}
		if excluded(decl) || isProtobufCache(t, decl) {
			continue
		}
		m, made, saved := member{decl: decl}, len(c.made), len(p.fields)
		index, path := append(slices.Clip(index), i), prefix+decl.Name
		tag := decl.Tag.Get("place")
		hidden := private && !decl.IsExported()
		switch {
		case strings.ContainsAny(tag, ",: "):
			return nil, at("."+path, fmt.Errorf("invalid tag place:%q: give a name without commas, colons and spaces", tag))
		case decl.Anonymous && isMachine(decl.Type) && p.root && (prefix == "" || !private):
			m.field, err = c.machineField(decl, index, path)
			if err != nil {
				return nil, err
			}
			m.decl = m.field.decl
			p.fields = append(p.fields, m.field)
		case decl.Anonymous && tag == "" && c.flattens(decl.Type, hidden):
			m.embedded, err = c.members(p, decl.Type, index, path+".", hidden)
		case decl.IsExported() || decl.Anonymous && (tag != "" || !private || pointsToFields(decl.Type)):
			m.field = &field{name: storedName(decl), goPath: path, index: index, decl: decl}
			m.field.hidden = tag == "" && (hidden || private && prefix != "")
			m.field.plan, err = c.plan(decl.Type)
			if err == nil && hidden && tag == "" && pointsToLock(decl.Type) {
				err = fmt.Errorf("it has a mutex, so it seems to be shared: %s", remedyExclude)
			}
			if err != nil {
				err = at("."+path, err)
			}
			p.fields = append(p.fields, m.field)
		case private && tag == "":
			continue
		default:
			err = at("."+path, fmt.Errorf("%v has this unexported field, which would be lost: export it, tag it `place:\"-\"`, "+
				"or give the type MarshalBinary and UnmarshalBinary; if the type is not yours, keep its data in one that is", t))
		}
		if err != nil && tag == "" && (hidden || private && prefix != "") { // earlier releases ignored all of it
			c.forget(made)
			p.fields, p.skipped = p.fields[:saved], append(p.skipped, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, m)
	}
	return list, nil
}

// flattens reports whether the fields of an embedded t become fields of the outer struct.
func (c *compiler) flattens(t reflect.Type, hidden bool) bool {
	if t.Kind() != reflect.Struct || isTime(t) || isTable(t) || hasOpaqueAPI(t) {
		return false
	}
	if hidden || len(marshalersOf(t)) == 0 {
		return true
	}
	p, err := c.plan(t)
	return err == nil && p.class == classStruct
}

// pointsToFields reports whether t is a pointer to a struct with exported fields.
func pointsToFields(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct &&
		slices.ContainsFunc(reflect.VisibleFields(t.Elem()), func(f reflect.StructField) bool {
			return f.IsExported() && !excluded(f)
		})
}

// nameFields gives a field that another one shadows its Go path as its name.
func nameFields(fields []*field) error {
	var shadowed []*field
	for _, f := range fields {
		if len(f.index) > 1 && !f.machine && slices.ContainsFunc(fields, func(o *field) bool {
			return o != f && o.name == f.name && len(o.index) <= len(f.index)
		}) {
			shadowed = append(shadowed, f)
		}
	}
	for _, f := range shadowed {
		f.name = strings.TrimSuffix(f.goPath, f.decl.Name) + f.name
	}
	taken := map[string]*field{}
	for _, f := range fields {
		if other := taken[f.name]; other != nil {
			return at("."+f.goPath, fmt.Errorf("its stored name %q is also that of field %s: change one of the tags", f.name, other.goPath))
		}
		taken[f.name], f.key = f, appendString(nil, f.name)
		f.nameOnWire()
	}
	return nil
}
