// SPDX-License-Identifier: Apache-2.0

package ets

// Package gob encodes some values that it cannot decode, and omits some fields without an error. Save would replace a
// good file with one that has lost them. It therefore inspects the row type once, and checks rows only if the type
// calls for it:
//
//   - If gob may omit data, Save searches each row for it. A field that is zero loses nothing.
//   - If the type contains interfaces or custom encoding methods, Save decodes what it has encoded.
//
// An unexported field of a value is omitted by design and is not reported.

import (
	"bytes"
	"encoding"
	"encoding/gob"
	"fmt"
	"iter"
	"reflect"
	"runtime"
	"slices"
	"time"
)

// rowChecker checks the rows of one Save.
type rowChecker struct {
	traits  map[typeUse]typeTraits
	encoded bytes.Buffer
	decoder *gob.Decoder // reads encoded
}

// typeUse is a type and whether it occurs in a key of the table or of a map.
type typeUse struct {
	typ   reflect.Type
	inKey bool
}

// typeTraits is what a type requires of Save.
type typeTraits struct {
	omitted []omission // the type's own fields that gob omits
	mayOmit bool       // the type, or one that it contains, has omitted fields
	mayFail bool       // a value may encode but not decode
}

// omission is a field that gob does not write although it matters.
type omission struct {
	index    []int
	path     string
	reason   string
	promoted bool // the struct is encoded by a method of an embedded field
}

const (
	reasonEmbedded = "gob omits an embedded struct of an unexported type: export its type, or give the field a name"
	reasonPromoted = "gob encodes the struct with the method of an embedded field, which omits the other fields: " +
		"give the embedded field a name"
	reasonKey = "gob omits unexported fields, so the key would change: export the field, or add GobEncode and GobDecode"

	remedyDecode = "GobEncode needs a GobDecode, and MarshalBinary an UnmarshalBinary, that accepts its output; " +
		"pass a pointer to gob.Register if the methods of an interface have pointer receivers"

	maxPathSteps = 32 // of a path in an error
)

func newRowChecker() *rowChecker {
	c := &rowChecker{traits: map[typeUse]typeTraits{}}
	c.decoder = gob.NewDecoder(&c.encoded)
	return c
}

// checkRows returns an error if list would not load back. encoded is the next part of the file's gob stream: list, and
// its zeros.
func checkRows[K, V any](c *rowChecker, list []pair[K, V], encoded []byte) error {
	keys, values := c.traitsOf(typeUse{reflect.TypeFor[K](), true}), c.traitsOf(typeUse{reflect.TypeFor[V](), false})
	eachRow := func(check func(v reflect.Value, inKey bool) (string, error)) error {
		for i := range list {
			p := &list[i]
			if path, err := check(reflect.ValueOf(&p.K).Elem(), true); err != nil {
				return fmt.Errorf("row with key %.80v: key%s: %w", fmt.Sprint(p.K), path, err)
			}
			if path, err := check(reflect.ValueOf(&p.V).Elem(), false); err != nil {
				return fmt.Errorf("row with key %.80v: value%s: %w", fmt.Sprint(p.K), path, err)
			}
		}
		return nil
	}
	if keys.mayOmit || values.mayOmit {
		err := eachRow(func(v reflect.Value, inKey bool) (string, error) { return c.findOmitted(v, inKey, 0) })
		if err != nil {
			return err
		}
	}
	if !keys.mayFail && !values.mayFail {
		return nil
	}
	c.encoded.Write(encoded)
	err := decode(c.decoder, new([]pair[K, V]))
	if err == nil {
		err = c.decoder.Decode(new([]zeroAt))
	}
	if err == nil {
		return nil
	}
	located := eachRow(func(v reflect.Value, _ bool) (string, error) { return findUnreadable(v, 0) })
	if located != nil {
		err = located
	}
	return fmt.Errorf("the file could not be loaded: %w; %s", err, remedyDecode)
}

// traitsOf inspects a type and all that it contains.
func (c *rowChecker) traitsOf(root typeUse) typeTraits {
	traits, ok := c.traits[root]
	if ok {
		return traits
	}
	traits.omitted = omissions(root)
	seen := map[typeUse]bool{}
	var visit func(t reflect.Type, inKey bool)
	visit = func(t reflect.Type, inKey bool) {
		u := typeUse{t, inKey}
		if seen[u] || t == reflect.TypeFor[time.Time]() {
			return
		}
		seen[u] = true
		traits.mayOmit = traits.mayOmit || t.Kind() == reflect.Interface || omissions(u) != nil
		traits.mayFail = traits.mayFail || t.Kind() == reflect.Interface || ownGob(t) || ownGobDecoder(t)
		if ownGob(t) {
			return
		}
		switch t.Kind() {
		case reflect.Map:
			visit(t.Key(), true)
			visit(t.Elem(), inKey)
		case reflect.Pointer, reflect.Slice, reflect.Array:
			visit(t.Elem(), inKey)
		case reflect.Struct:
			for f := range t.Fields() {
				if f.IsExported() {
					visit(f.Type, inKey)
				}
			}
		}
	}
	visit(root.typ, root.inKey)
	c.traits[root] = traits
	return traits
}

func ownGobDecoder(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[gob.GobDecoder]()) || p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]())
}

// omissions lists the fields of a struct that gob omits although they are exported or part of a key. outer has
// the embedded types that lead to the struct, which may form a cycle.
func omissions(u typeUse, outer ...reflect.Type) (list []omission) {
	t := u.typ
	if t.Kind() != reflect.Struct {
		return nil
	}
	source, promoted := promotedFrom(t)
	if ownGob(t) && !promoted {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		top := t.Field(f.Index[0])
		o := omission{index: f.Index, path: "." + f.Name, promoted: promoted}
		if len(f.Index) > 1 {
			o.path = "." + top.Name + o.path
		}
		switch {
		case f.Name == "_", promoted && f.Index[0] == source:
			continue
		case promoted && (f.IsExported() || u.inKey):
			o.reason = reasonPromoted
		case top.IsExported():
			continue
		case f.IsExported():
			o.reason = reasonEmbedded
		case u.inKey:
			o.reason = reasonKey
		default:
			continue
		}
		list = append(list, o)
	}
	if promoted { // the embedded struct may have its method from a field that it embeds in turn
		f := t.Field(source)
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		if slices.Contains(outer, f.Type) {
			return list
		}
		for _, o := range omissions(typeUse{f.Type, u.inKey}, append(outer, f.Type)...) {
			o.index, o.path = append([]int{source}, o.index...), "."+f.Name+o.path
			list = append(list, o)
		}
	}
	return list
}

// promotedFrom returns the embedded field whose method gob uses to encode the struct t, if there is one.
func promotedFrom(t reflect.Type) (field int, ok bool) {
	iface := gobEncoderType
	if !reflect.PointerTo(t).Implements(iface) {
		iface = binaryMarshalerType
	}
	field = slices.IndexFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool {
		return f.Anonymous && (f.Type.Implements(iface) || reflect.PointerTo(f.Type).Implements(iface))
	})
	if !t.Implements(iface) {
		t = reflect.PointerTo(t)
	}
	if field < 0 || !t.Implements(iface) {
		return 0, false
	}
	m, _ := t.MethodByName("MarshalBinary") // constant names let the linker still drop unused methods
	if iface == gobEncoderType {
		m, _ = t.MethodByName("GobEncode")
	}
	// The compiler generates the methods that are promoted.
	f := runtime.FuncForPC(m.Func.Pointer())
	if f == nil {
		return 0, false
	}
	file, _ := f.FileLine(f.Entry())
	return field, file == "<autogenerated>"
}

// findOmitted returns the path of data in v that gob omits, and the reason.
func (c *rowChecker) findOmitted(v reflect.Value, inKey bool, depth int) (path string, err error) {
	traits := c.traitsOf(typeUse{v.Type(), inKey})
	if !traits.mayOmit {
		return "", nil
	}
	if depth > 2*zeroDeepest {
		return "", errTooDeep
	}
	for _, o := range traits.omitted {
		if !hasData(v, o.index) {
			continue
		}
		// The methods of generic types are generated too, even if the type declares them.
		if o.promoted {
			if back, err := roundTrip(v); err == nil && hasData(back, o.index) {
				continue
			}
		}
		return o.path, fmt.Errorf("the field would be lost: %s", o.reason)
	}
	for step, part := range parts(v) {
		if path, err := c.findOmitted(part, inKey || step.isKey, depth+1); err != nil {
			if depth >= maxPathSteps {
				return "...", err
			}
			return step.String() + path, err
		}
	}
	return "", nil
}

// hasData reports whether a field of the struct v is reachable and not zero.
func hasData(v reflect.Value, index []int) bool {
	f, err := v.FieldByIndexErr(index)
	return err == nil && !f.IsZero()
}

// findUnreadable returns the path of the innermost part of v that does not decode, and the decoder's error.
func findUnreadable(v reflect.Value, depth int) (path string, err error) {
	_, err = roundTrip(v)
	if err == nil || depth == maxPathSteps {
		return "", err
	}
	for step, part := range parts(v) {
		if path, err := findUnreadable(part, depth+1); err != nil {
			return step.String() + path, err
		}
	}
	return "", err
}

// roundTrip encodes v as a field of a struct and decodes it again.
func roundTrip(v reflect.Value) (reflect.Value, error) {
	wrapper := reflect.StructOf([]reflect.StructField{{Name: "V", Type: v.Type()}})
	in, out := reflect.New(wrapper), reflect.New(wrapper)
	in.Elem().Field(0).Set(v)
	var buf bytes.Buffer
	err := encode(gob.NewEncoder(&buf), in.Interface())
	if err == nil {
		err = decode(gob.NewDecoder(&buf), out.Interface())
	}
	return out.Elem().Field(0), err
}

// pathStep leads from a value to one of its parts. The zero value follows a pointer or an interface.
type pathStep struct {
	field string
	index int           // of an element, plus one
	key   reflect.Value // of a map's value
	isKey bool          // the part is a map's key
}

// String returns the step in Go syntax.
func (s pathStep) String() string {
	switch {
	case s.field != "":
		return "." + s.field
	case s.index > 0:
		return fmt.Sprintf("[%d]", s.index-1)
	case s.isKey:
		return "[key]"
	case s.key.IsValid():
		return fmt.Sprintf("[%.40s]", fmt.Sprint(s.key))
	}
	return ""
}

// parts iterates over the parts of v that gob encodes itself.
func parts(v reflect.Value) iter.Seq2[pathStep, reflect.Value] {
	return func(yield func(pathStep, reflect.Value) bool) {
		if ownGob(v.Type()) {
			return
		}
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			if !v.IsNil() {
				yield(pathStep{}, v.Elem())
			}
		case reflect.Struct:
			for f, field := range v.Fields() {
				if f.IsExported() && !yield(pathStep{field: f.Name}, field) {
					return
				}
			}
		case reflect.Slice, reflect.Array:
			for i := range v.Len() {
				if !yield(pathStep{index: i + 1}, v.Index(i)) {
					return
				}
			}
		case reflect.Map:
			for key, value := range v.Seq2() {
				if !yield(pathStep{isKey: true}, key) || !yield(pathStep{key: key}, value) {
					return
				}
			}
		}
	}
}
