// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unsafe"

	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/typereg"
)

// This file compiles the plans for the content of a Fields hint: see hint_fields.go. A struct is a tuple of all its
// fields if a local call would copy them (package clone), and if a copy is valid on another node. Otherwise it is
// amended, as in a stored state (package codec): a tuple of its marshaler's result and of the fields that hold the
// program's data.

// privateForm is one way to write the fields of a type.
type privateForm struct {
	plan      *plan
	layout    uint64 // differs between builds whose plans differ
	unordered bool   // the value may hold a map
}

// privateCompiler is the state of a compiler that makes a privateForm.
type privateCompiler struct {
	layout    []byte // describes each plan
	unordered bool
}

func (c *privateCompiler) describe(format string, args ...any) {
	c.layout = fmt.Appendf(c.layout, format, args...)
}

// privateForms returns the forms of a struct whose term codec writes, in order of preference. A later one is for a
// value that the first cannot encode, such as a cyclic one. A form that adds nothing to the term is left out.
func privateForms(t reflect.Type, codec *byteCodec) (forms []*privateForm) {
	if t != timeType && (isRuntimeState(t) || hasOwnTerm(t)) {
		return nil
	}
	add := func(fill func(*compiler, *plan) error) {
		c := &compiler{seen: map[planKey]*plan{}, private: new(privateCompiler)}
		p := &plan{typ: t}
		if fill(c, p) == nil {
			sum := sha256.Sum256(c.private.layout)
			forms = append(forms, &privateForm{p, binary.BigEndian.Uint64(sum[:]), c.private.unordered})
		}
	}
	whole, exact := t == timeType || copiesFields(t, false, map[copyKey]bool{}), exactCodecOf(t)
	if whole {
		add(func(c *compiler, p *plan) error { return c.fillPrivate(p) })
	}
	if exact == nil || t == timeType {
		return forms
	}
	exported, all := amendments(t, false), amendments(t, isGeneric(t))
	if len(all) > len(exported) {
		add(func(c *compiler, p *plan) error { return c.amended(p, exact, all) })
	}
	if len(exported) > 0 || exact != codec {
		add(func(c *compiler, p *plan) error { return c.amended(p, exact, exported) })
	}
	return forms
}

// fillPrivate is fill for a type that is copyable.
func (c *compiler) fillPrivate(p *plan) error {
	t := p.typ
	c.private.describe("%s", t.Kind())
	switch {
	case t == timeType:
		c.private.describe(" time;")
		timePlan(p, "unix") // the shortest term: a hint has the rest
		return nil
	case hasOwnTerm(t):
		c.private.describe(" term;")
		if protomsg.Is(t) {
			protobufPlan(p)
		} else if !termPlan(p) {
			_, err := c.hooks(p, "")
			return err
		}
		return nil
	case t.Size() == 0:
		return c.privateTuple(p, nil, nil)
	case t.Kind() == reflect.Struct && copiesFields(t, false, map[copyKey]bool{}):
		var fields []reflect.StructField
		for f := range t.Fields() {
			if typereg.Travels(f) {
				fields = append(fields, f)
			}
		}
		return c.privateTuple(p, nil, fields)
	case t.Kind() == reflect.Struct:
		return c.amended(p, exactCodecOf(t), amendments(t, isGeneric(t)))
	}
	c.private.describe(" %s;", t)
	c.private.unordered = c.private.unordered || t.Kind() == reflect.Map || t.Kind() == reflect.Interface
	if err := c.byKind(p, ""); err != nil {
		return err
	}
	if t.Kind() == reflect.Map || t.Kind() == reflect.Pointer && isNode(t.Elem()) {
		trackReferences(p)
	}
	if t.Kind() == reflect.Slice && isNode(t.Elem()) {
		c.trackElements(p)
	}
	return nil
}

// isNode reports whether a data structure may rely on two pointers to a t being equal.
func isNode(t reflect.Type) bool { return t.Kind() == reflect.Struct && t.Size() > 0 && !hasOwnTerm(t) }

// trackReferences wraps the plan of a pointer or a map: see privateWalk.reach.
func trackReferences(p *plan) {
	enc := p.enc
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		if to := *(*unsafe.Pointer)(p); to != nil {
			if err := e.private.reach(to); err != nil {
				return err
			}
		}
		return enc(e, p)
	}
}

// trackElements wraps the plan of a slice, in case another field points to its elements.
func (c *compiler) trackElements(p *plan) {
	enc, elem := p.enc, p.typ.Elem()
	pointedTo := sync.OnceValue(func() bool { return c.seen[planKey{typ: reflect.PointerTo(elem)}] != nil })
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		if s := (*sliceHeader)(p); pointedTo() {
			for i := range s.len {
				if err := e.private.reach(unsafe.Add(s.data, uintptr(i)*elem.Size())); err != nil {
					return err
				}
			}
		}
		return enc(e, p)
	}
}

// amended makes the plan of a struct that its unmarshaler builds, after which some of its fields are replaced.
func (c *compiler) amended(p *plan, codec *byteCodec, fields []reflect.StructField) error {
	t := p.typ
	c.private.describe(" %s", codec.marshalName)
	if !isRuntimeState(t) { // their fields vary with the version of Go, and their encodings do not
		c.private.unordered = c.private.unordered || holds(t, isMap, map[reflect.Type]bool{})
		for f := range t.Fields() {
			c.private.describe(" %s %s,", f.Name, f.Type)
		}
	}
	marshaled := &plan{typ: t}
	codec.fill(marshaled)
	if !holds(t, isLock, map[reflect.Type]bool{}) {
		marshaled = withEmpty(marshaled, "nil") // many marshalers fail on a zero value
	}
	return c.privateTuple(p, []fieldPlan{{name: codec.marshalName, plan: marshaled}}, fields)
}

// privateTuple makes the plan of a tuple with the elements of head, and then the fields.
func (c *compiler) privateTuple(p *plan, head []fieldPlan, fields []reflect.StructField) error {
	s := &tuplePlan{fields: head}
	c.private.describe("{")
	for _, f := range fields {
		c.private.describe("%s %s:", f.Name, f.Type)
		elem, err := c.plan(f.Type, "", "")
		if err != nil {
			return err
		}
		s.fields = append(s.fields, fieldPlan{name: f.Name, offset: f.Offset, plan: privateField(&f, elem, head != nil)})
	}
	c.private.describe("}")
	p.enc, p.dec = s.enc, s.dec
	return nil
}

// privateField returns the plan of a field whose type has the plan elem. If replaces is set, an unmarshaler has set it.
func privateField(f *reflect.StructField, elem *plan, replaces bool) *plan {
	exported := f.IsExported()
	return &plan{typ: f.Type,
		enc: func(e *Encoder, p unsafe.Pointer) error {
			if !exported && f.Type == errorType && *(*error)(p) != nil {
				return encodeErr("an error would lose its identity, which the unmarshaler may restore")
			}
			outer := e.private.field
			if !exported {
				e.private.field = f
			}
			err := elem.enc(e, p)
			e.private.field = outer
			return err
		},
		dec: func(d *Decoder, p unsafe.Pointer) error {
			if replaces {
				reflect.NewAt(f.Type, p).Elem().SetZero()
			}
			return elem.dec(d, p)
		}}
}

// amendments returns the copyable fields of t that are exported, and those that are not if unexported is set.
// A type with a lock has none, because only its methods may read it.
func amendments(t reflect.Type, unexported bool) (fields []reflect.StructField) {
	if holds(t, isLock, map[reflect.Type]bool{}) {
		return nil
	}
	for f := range t.Fields() {
		if !typereg.Travels(f) || !unexported && !f.IsExported() {
			continue
		}
		if copyable(f.Type, !f.IsExported(), map[copyKey]bool{}) && !mayBeIndexed(t, f) {
			fields = append(fields, f)
		}
	}
	return fields
}

// mayBeIndexed reports whether an unexported field of t may refer to memory of the field f. Replacing f would leave
// that field with references to the unmarshaler's copy.
func mayBeIndexed(t reflect.Type, f reflect.StructField) bool {
	inField := func(ref reflect.Type) bool {
		if ref.Kind() == reflect.Pointer && isNode(ref.Elem()) {
			ref = ref.Elem()
		} else if !isMap(ref) {
			return false
		}
		return holds(f.Type, func(t reflect.Type) bool { return t == ref }, map[reflect.Type]bool{})
	}
	for other := range t.Fields() {
		if !other.IsExported() && other.Name != f.Name && holds(other.Type, inField, map[reflect.Type]bool{}) {
			return true
		}
	}
	return false
}

// exactCodecOf is byteCodecOf with a preference for the binary marshaler, which tends to be the most exact.
func exactCodecOf(t reflect.Type) *byteCodec {
	if declares(t, binaryMarshalerType) && declares(t, binaryUnmarshalerType) {
		return binaryCodec
	}
	return byteCodecOf(t)
}

type copyKey struct {
	typ    reflect.Type
	pinned bool
}

// copyable reports whether a value of type t can be rebuilt on another node. If pinned is set, the identity of its
// pointers may matter. visited has the types that are being checked, or have passed.
func copyable(t reflect.Type, pinned bool, visited map[copyKey]bool) bool {
	if t.Size() == 0 || hasOwnTerm(t) || visited[copyKey{t, pinned}] {
		return true
	}
	visited[copyKey{t, pinned}] = true
	switch t.Kind() {
	case reflect.Struct:
		return exactCodecOf(t) != nil || copiesFields(t, pinned, visited)
	case reflect.Pointer:
		return hasOwnTerm(t.Elem()) || !pinned && !isSharedPointer(t) && copyable(t.Elem(), false, visited)
	case reflect.Map:
		return copyable(t.Key(), pinned, visited) && copyable(t.Elem(), pinned, visited)
	case reflect.Slice, reflect.Array:
		return copyable(t.Elem(), pinned, visited)
	case reflect.Interface:
		return !pinned && !isLock(t)
	case reflect.Chan, reflect.Func, reflect.UnsafePointer, reflect.Uintptr, reflect.Complex64, reflect.Complex128:
		return false
	}
	return true
}

// copiesFields reports whether the struct t can be rebuilt from its fields alone.
func copiesFields(t reflect.Type, pinned bool, visited map[copyKey]bool) bool {
	if isRuntimeState(t) || isLock(t) {
		return false
	}
	// A local call does not follow the pointers of a type with one of these methods. Those of a generic type are taken
	// to be the program's data.
	_, clones := reflect.PointerTo(t).MethodByName("Clone")
	pins := (clones || t.Implements(immutableType)) && !isGeneric(t)
	for f := range t.Fields() {
		switch {
		case f.Name == "_":
		case !typereg.Travels(f):
			if exactCodecOf(t) != nil || isLock(f.Type) { // the unmarshaler may set it
				return false
			}
		case f.Type == reflect.TypeFor[*byte]() && !f.IsExported() && !isGeneric(t): // the data of an unsafe.String
			return false
		case !copyable(f.Type, pinned || pins && !f.IsExported(), visited):
			return false
		}
	}
	return true
}

var immutableType = reflect.TypeFor[interface{ Immutable() }]()

// isSharedPointer reports whether t is a pointer whose identity a local call keeps.
func isSharedPointer(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && (t.Implements(immutableType) || t.Implements(errorType))
}

// hasOwnTerm reports whether t has a term that does not depend on its fields.
func hasOwnTerm(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return false
	}
	return termPlan(&plan{typ: t}) || protomsg.Is(t) || speaks(t, marshalerType) && speaks(t, unmarshalerType)
}

// isRuntimeState reports whether t is a type of the standard library whose fields are valid only in one process, or
// have invariants that only its package can check.
func isRuntimeState(t reflect.Type) bool {
	switch t.PkgPath() {
	case "container/list", "container/ring", "context", "hash/maphash", "log/slog", "math/big", "net/netip", "os",
		"reflect", "regexp", "runtime", "strings", "sync", "sync/atomic", "time", "unique", "weak":
		return true
	}
	return strings.HasPrefix(t.PkgPath(), "internal/")
}

func isLock(t reflect.Type) bool {
	switch t.PkgPath() {
	case "sync", "sync/atomic":
		return true
	}
	return t.Size() > 0 && reflect.PointerTo(t).Implements(reflect.TypeFor[sync.Locker]())
}

func isMap(t reflect.Type) bool { return t.Kind() == reflect.Map }

func isGeneric(t reflect.Type) bool { return strings.HasSuffix(t.Name(), "]") }

// holds reports whether t or a type that it contains matches.
func holds(t reflect.Type, matches func(reflect.Type) bool, visited map[reflect.Type]bool) bool {
	if visited[t] || hasOwnTerm(t) {
		return false
	}
	visited[t] = true
	if matches(t) {
		return true
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return holds(t.Elem(), matches, visited)
	case reflect.Struct:
		for f := range t.Fields() {
			if holds(f.Type, matches, visited) {
				return true
			}
		}
	}
	return false
}
