// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/readmostly"
)

// class is how the values of a type are encoded. The names are stored in schemas.
type class string

const (
	classBool      class = "bool"
	classInt       class = "int"
	classUint      class = "uint"
	classFloat     class = "float"
	classComplex   class = "complex"
	classString    class = "string"
	classBytes     class = "bytes" // a slice or an array of bytes
	classList      class = "list"  // any other slice or array
	classMap       class = "map"
	classPointer   class = "pointer"
	classStruct    class = "struct"
	classInterface class = "interface"
	classTime      class = "time"
	classOpaque    class = "opaque" // by its marshalers
	classTable     class = "table"  // a place.Map
	classSnapshot  class = "snapshot"
)

// plan is a compiled type. It never changes once it is in the cache.
type plan struct {
	typ   reflect.Type
	class class

	key, elem *plan // key of maps and tables; elem of these, lists and pointers

	// Of structs.
	fields    []*field // in the order of their encoded names
	hinted    []*field // those that have a hint
	layout    []member // the direct fields, in the order of their declaration
	id, label *field   // see carry.go; either may be nil
	root      bool     // the plan is that of a state, whose unexported fields are not saved
	skipped   []error  // of a root: why exported fields of embedded structs are not saved
	unknown   []*field // the unknown fields of the protobuf messages that it is or embeds; they have no plan

	// Of opaque types.
	protobuf   bool        // it is a generated message
	marshalers []marshaler // the first writes, all read
	visible    []*field    // see visibleFields
}

var (
	plans     readmostly.Map[reflect.Type, *plan]
	compiling sync.Mutex // a type has one plan, so plans can be compared by address
)

func planOf(t reflect.Type) (*plan, error) {
	if p, ok := plans.Load(t); ok {
		return p, nil
	}
	return compile(func(c *compiler) (*plan, error) { return c.plan(t) })
}

func compile(f func(*compiler) (*plan, error)) (*plan, error) {
	compiling.Lock()
	defer compiling.Unlock()
	c := &compiler{seen: map[reflect.Type]*plan{}}
	p, err := f(c)
	if err != nil {
		return nil, err
	}
	for _, made := range c.made {
		plans.Store(made.typ, made)
	}
	return p, nil
}

// compiler makes the plans of a type and of its parts.
type compiler struct {
	seen map[reflect.Type]*plan // a recursive type finds its unfinished plan here
	made []*plan                // seen, in order
}

// forget discards the plans after the first n, which may refer to one that failed.
func (c *compiler) forget(n int) {
	for _, p := range c.made[n:] {
		delete(c.seen, p.typ)
	}
	c.made = c.made[:n]
}

// plan prefers a type's structure to its marshalers. Marshalers are often written for an API and omit or round what
// the program needs back, and adding one must not change the stored form.
func (c *compiler) plan(t reflect.Type) (*plan, error) {
	if p, ok := plans.Load(t); ok {
		return p, nil
	}
	if p := c.seen[t]; p != nil {
		return p, nil
	}
	p, before := &plan{typ: t}, len(c.made)
	c.seen[t], c.made = p, append(c.made, p)
	if isTime(t) && !speaksTerms(t) {
		p.class = classTime
		return p, nil
	}
	marshalers := marshalersOf(t)
	if len(marshalers) == 0 || marshalers[0].tag != tagTerm && !hasInterface(t) {
		err := c.structure(p)
		switch {
		case err == nil && !hasOpaqueAPI(t) && (len(marshalers) == 0 || !p.needsWire()):
			return p, nil
		case len(marshalers) == 0 && protomsg.Is(t):
			marshalers = []marshaler{byWire}
		case len(marshalers) == 0:
			c.forget(before)
			return nil, err
		}
		c.forget(before + 1)
	}
	*p = plan{typ: t, class: classOpaque, marshalers: marshalers, protobuf: protomsg.Is(t)}
	if p.storedAsWire() {
		return p, nil
	}
	p.visible = c.visibleFields(t)
	return p, nil
}

// hasInterface reports whether t directly holds an interface with methods. If such a type has marshalers, they are
// what knows the implementations.
func hasInterface(t reflect.Type) bool {
	holds := func(t reflect.Type) bool {
		for range 4 {
			if k := t.Kind(); k == reflect.Slice || k == reflect.Array || k == reflect.Map {
				t = t.Elem()
			}
		}
		return t.Kind() == reflect.Interface && t.NumMethod() > 0 && !speaksTerms(t)
	}
	if t.Kind() != reflect.Struct {
		return holds(t)
	}
	for f := range t.Fields() {
		if !excluded(f) && holds(f.Type) {
			return true
		}
	}
	return false
}

func (c *compiler) structure(p *plan) (err error) {
	switch t, k := p.typ, p.typ.Kind(); {
	case k == reflect.Bool:
		p.class = classBool
	case k >= reflect.Int && k <= reflect.Int64:
		p.class = classInt
	case k >= reflect.Uint && k <= reflect.Uint64:
		p.class = classUint
	case k == reflect.Float32 || k == reflect.Float64:
		p.class = classFloat
	case k == reflect.Complex64 || k == reflect.Complex128:
		p.class = classComplex
	case k == reflect.String:
		p.class = classString
	case (k == reflect.Slice || k == reflect.Array) && t.Elem().Kind() == reflect.Uint8 && !speaksTerms(t.Elem()):
		p.class = classBytes
	case k == reflect.Slice || k == reflect.Array:
		p.class = classList
		p.elem, err = c.plan(t.Elem())
		if err != nil {
			return at("[]", err)
		}
	case k == reflect.Map:
		p.class = classMap
		return c.keyed(p, t.Key(), t.Elem())
	case k == reflect.Pointer:
		p.class = classPointer
		p.elem, err = c.plan(t.Elem())
	case k == reflect.Interface:
		p.class = classInterface
	case isTable(t):
		p.class = classTable
		return c.keyed(p, t.Field(0).Type.Elem(), t.Field(1).Type.Elem())
	case k == reflect.Struct:
		return c.fields(p)
	default:
		return fmt.Errorf("a %v cannot be saved: %s", t, remedyExclude)
	}
	return err
}

const remedyExclude = "tag the field `place:\"-\"` and set it in the constructor"

func (c *compiler) keyed(p *plan, key, elem reflect.Type) (err error) {
	p.key, err = c.plan(key)
	if err != nil {
		return at("[key]", err)
	}
	p.elem, err = c.plan(elem)
	if err != nil {
		return at("[]", err)
	}
	return nil
}

// parts calls f for each plan that p is directly made of, with the step of the path that leads to it.
func (p *plan) parts(f func(step string, part *plan)) {
	if p.key != nil {
		f("[key]", p.key)
	}
	switch {
	case p.class == classPointer:
		f("", p.elem)
	case p.elem != nil:
		f("[]", p.elem)
	}
	for _, field := range p.fields {
		f("."+field.goPath, field.plan)
	}
}

// inner returns what remains of p without pointers and containers.
func (p *plan) inner() *plan {
	for n := 0; p.elem != nil && n < 100; n++ { // a type may contain itself
		p = p.elem
	}
	return p
}

// pointee returns what remains of p without pointers.
func (p *plan) pointee() *plan {
	for n := 0; p.class == classPointer && n < 100; n++ {
		p = p.elem
	}
	return p
}
