// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Schema describes the stored form of a type. Builds of equal types have equal bytes from Marshal.
type Schema struct {
	// shapes begins with the type itself. The others are referred to by index.
	shapes []shape
}

// shape describes a plan. It is stored as JSON.
type shape struct {
	Class class `json:"class"`
	Bits  int   `json:"bits,omitempty"`   // of numbers
	Len   *int  `json:"length,omitempty"` // of arrays
	Key   int   `json:"key,omitempty"`
	Elem  int   `json:"elem,omitempty"`
	// Fields has what plan.named returns.
	Fields map[string]int `json:"fields,omitempty"`
	// Order is the order of a struct's fields in the tuples of earlier releases.
	Order []string `json:"order,omitempty"`
	// Embedded has, for each field of an embedded struct, the Go names that lead to it, each followed by a dot.
	Embedded map[string]string `json:"embedded,omitempty"`
	// Open says that an interface has no methods.
	Open bool `json:"open,omitempty"`
	// Converted has, for a state with Restore, the names of the fields that it drops.
	Converted []string `json:"converted,omitempty"`
	// Of opaque types. Kinds has those of a struct's fields.
	Kinds   string `json:"kinds,omitempty"`
	Package string `json:"package,omitempty"`
	Name    string `json:"name,omitempty"`
	Tag     uint64 `json:"tag,omitempty"`
}

// SnapshotSchema is the schema of a state that encodes itself.
func SnapshotSchema() Schema { return Schema{[]shape{{Class: classSnapshot}}} }

// IsSnapshot reports whether s is SnapshotSchema.
func (s Schema) IsSnapshot() bool { return s.shapes[0].Class == classSnapshot }

// Schema returns the schema of t, with the implementations of its interfaces that are registered now.
func (t *Type) Schema() Schema {
	var s Schema
	index := map[*plan]int{}
	var add func(p *plan) int
	add = func(p *plan) int {
		if i, ok := index[p]; ok {
			return i
		}
		i, sh := len(s.shapes), shapeOf(p)
		index[p], s.shapes = i, append(s.shapes, shape{})
		if p.key != nil {
			sh.Key = add(p.key)
		}
		if p.elem != nil {
			sh.Elem = add(p.elem)
		}
		for _, f := range p.named() {
			sh.Fields[f.name] = add(f.plan)
		}
		s.shapes[i] = sh
		return i
	}
	add(t.plan)
	return s
}

// named returns the fields of a struct, the implementations of an interface, or the visible fields of an opaque type.
func (p *plan) named() []*field {
	if p.class == classOpaque {
		return slices.DeleteFunc(slices.Clone(p.visible), func(f *field) bool { return f.plan == nil })
	}
	return append(p.members(), p.fields...)
}

// Converting returns s for a state that has Restore and drops the given paths.
func (s Schema) Converting(dropped []string) Schema {
	s.shapes = slices.Clone(s.shapes)
	for _, path := range dropped {
		s.shapes[0].Converted = append(s.shapes[0].Converted, path[strings.LastIndex(path, ".")+1:])
	}
	slices.Sort(s.shapes[0].Converted)
	return s
}

// Converted reports whether a build in a history, oldest first, may have turned one of two fields into the other: the
// first build with Restore that dropped one has the other, and the first build that had the one did not.
func Converted(history []Schema, a, b string) bool {
	converted := func(from, to string) bool {
		drops := slices.IndexFunc(history, func(s Schema) bool { return slices.Contains(s.shapes[0].Converted, from) })
		had := slices.IndexFunc(history, func(s Schema) bool { return s.HasField(from) })
		return drops >= 0 && history[drops].HasField(to) && (had < 0 || !history[had].HasField(to))
	}
	return converted(a, b) || converted(b, a)
}

// shapeOf describes p without its parts.
func shapeOf(p *plan) shape {
	s := shape{Class: p.class, Fields: map[string]int{}, Embedded: map[string]string{}}
	for _, f := range p.fields {
		if len(f.index) > 1 {
			s.Embedded[f.name] = strings.TrimSuffix(f.goPath, f.decl.Name)
		}
	}
	switch {
	case p.class == classOpaque:
		s.Package, s.Name, s.Tag = p.typ.PkgPath(), p.typ.Name(), p.marshalers[0].tag
		s.Kinds = kindsOf(p.typ)
	case p.class == classInterface:
		s.Open = p.typ.NumMethod() == 0
	case family(p.class) == classFloat || p.class == classComplex:
		s.Bits = p.typ.Bits()
	case p.typ.Kind() == reflect.Array:
		s.Len = new(p.typ.Len())
	case p.class == classStruct && !p.root:
		s.Order = tupleOrder(p.typ)
	}
	return s
}

func kindsOf(t reflect.Type) string {
	if t.Kind() != reflect.Struct {
		return t.Kind().String()
	}
	var kinds []string
	for f := range t.Fields() {
		kinds = append(kinds, f.Type.Kind().String())
	}
	return strings.Join(kinds, " ")
}

// Marshal returns the stored form of s.
func (s Schema) Marshal() []byte {
	data, _ := json.Marshal(s.shapes) // it has only strings and numbers
	return data
}

// ParseSchema reads the result of Marshal.
func ParseSchema(data []byte) (s Schema, err error) {
	if err := json.Unmarshal(data, &s.shapes); err != nil || len(s.shapes) == 0 {
		return s, errDamaged
	}
	for _, sh := range s.shapes {
		for _, i := range append(slices.Collect(maps.Values(sh.Fields)), sh.Key, sh.Elem) {
			if i < 0 || i >= len(s.shapes) {
				return s, errDamaged
			}
		}
	}
	return s, nil
}

// HasField reports whether a struct anywhere in s has a field with this name.
func (s Schema) HasField(name string) bool {
	return slices.ContainsFunc(s.shapes, func(sh shape) bool {
		_, ok := sh.Fields[name]
		return ok
	})
}

// HasTable reports whether s has a place.Map.
func (s Schema) HasTable() bool {
	return slices.ContainsFunc(s.shapes, func(sh shape) bool { return sh.Class == classTable })
}

// pointee returns the index of what remains of a shape without pointers.
func (s Schema) pointee(i int) int {
	for n := 0; s.shapes[i].Class == classPointer && n < 100; n++ {
		i = s.shapes[i].Elem
	}
	return i
}

// describe names a shape as Go would.
func (s Schema) describe(i, depth int) string {
	switch sh := s.shapes[i]; {
	case depth == 4:
		return "..."
	case sh.Bits != 0:
		return fmt.Sprintf("%s%d", sh.Class, sh.Bits)
	case sh.Class == classOpaque:
		return strings.TrimPrefix(sh.Package[strings.LastIndex(sh.Package, "/")+1:]+"."+sh.Name, ".")
	case sh.Open:
		return "any"
	case sh.Class == classTime:
		return "time.Time"
	case sh.Class == classPointer:
		return "*" + s.describe(sh.Elem, depth+1)
	case sh.Class == classMap:
		return fmt.Sprintf("map[%s]%s", s.describe(sh.Key, depth+1), s.describe(sh.Elem, depth+1))
	case sh.Class == classTable:
		return fmt.Sprintf("place.Map[%s, %s]", s.describe(sh.Key, depth+1), s.describe(sh.Elem, depth+1))
	case sh.Class == classBytes || sh.Class == classList:
		prefix, elem := "[]", "byte"
		if sh.Len != nil {
			prefix = fmt.Sprintf("[%d]", *sh.Len)
		}
		if sh.Class == classList {
			elem = s.describe(sh.Elem, depth+1)
		}
		return prefix + elem
	default:
		return string(sh.Class)
	}
}

// family maps the classes that a renamed field may change between to one.
func family(c class) class {
	switch c {
	case classInt, classUint:
		return classFloat
	case classTable:
		return classMap
	}
	return c
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
