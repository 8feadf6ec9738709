// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"github.com/banyan-go/banyan/internal/readmostly"
	"github.com/banyan-go/banyan/internal/typereg"
)

// A descriptor names a Go type to another node. It is an index into builtinTypes, or one of these bytes and what the
// comment lists. Numbers are uvarints, and a name has its length before it.
const (
	descPointer = 64 + iota // element
	descSlice               // element
	descMap                 // key, element
	descArray               // length, element
	descNamed               // reflect.Kind, Go name, registered name, underlying type or descNone
	descNone
)

const (
	nilDescriptor    = "\x00"
	stringDescriptor = "\x01"
	errorDescriptor  = "\x02"
)

var anyType = reflect.TypeFor[any]()

// builtinTypes need no registration. Their order is part of the protocol: only append, up to 64.
var builtinTypes = []reflect.Type{
	nil, reflect.TypeFor[string](), errorType, anyType, reflect.TypeFor[bool](),
	reflect.SliceOf(anyType), reflect.MapOf(reflect.TypeFor[string](), anyType),
	reflect.TypeFor[int](), reflect.TypeFor[int8](), reflect.TypeFor[int16](), reflect.TypeFor[int32](),
	reflect.TypeFor[int64](), reflect.TypeFor[uint](), reflect.TypeFor[uint8](), reflect.TypeFor[uint16](),
	reflect.TypeFor[uint32](), reflect.TypeFor[uint64](), reflect.TypeFor[float32](), reflect.TypeFor[float64](),
	timeType, durationType, reflect.TypeFor[json.Number](), reflect.TypeFor[json.RawMessage](), reflect.TypeFor[big.Int](),
	reflect.TypeFor[Atom](), reflect.TypeFor[Tuple](), reflect.TypeFor[List](), reflect.TypeFor[Map](),
	reflect.TypeFor[PID](), reflect.TypeFor[Reference](), reflect.TypeFor[Port](), reflect.TypeFor[Export](),
	reflect.TypeFor[Fun](), reflect.TypeFor[NativeRecord](), reflect.TypeFor[ImproperList](), reflect.TypeFor[Bitstring](),
}

// Limits on descriptors. Package reflect never frees a type that it has constructed.
const (
	maxDescriptorDepth = 8
	maxDescriptorBytes = 2048
	maxDescribedArray  = 4096 // elements, and bytes
	maxDescribedTypes  = 4096 // in the life of the program
)

// descriptor returns the descriptor of p.typ, or "" if a value of it has to arrive as a generic term.
func (p *plan) descriptor() string {
	if s := p.described.Load(); s != nil {
		return *s
	}
	b, ok := appendDescriptor(nil, p.typ, 0)
	if !ok || len(b) > maxDescriptorBytes || encodesOneWay(p.typ, map[reflect.Type]bool{}) {
		b = nil
	}
	p.described.Store(new(string(b)))
	return string(b)
}

// encodesOneWay reports whether t contains a type that has only one of MarshalTerm and UnmarshalTerm.
func encodesOneWay(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if marshals, unmarshals := speaks(t, marshalerType), speaks(t, unmarshalerType); marshals || unmarshals {
		return marshals != unmarshals
	}
	switch t.Kind() {
	case reflect.Map:
		return encodesOneWay(t.Key(), seen) || encodesOneWay(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return encodesOneWay(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if typereg.Travels(f) && typereg.Accessible(f) && encodesOneWay(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

func appendDescriptor(b []byte, t reflect.Type, depth int) (_ []byte, ok bool) {
	if i := slices.Index(builtinTypes, t); i >= 0 {
		return append(b, byte(i)), true
	}
	if t.Name() == "" {
		return appendUnderlying(b, t, depth)
	}
	stored, _ := typereg.StoredName(t)
	b = append(b, descNamed, byte(t.Kind()))
	for _, name := range []string{typereg.GoName(t), stored} {
		b = append(binary.AppendUvarint(b, uint64(len(name))), name...)
	}
	if !speaks(t, marshalerType) {
		if whole, ok := appendUnderlying(b, t, depth+1); ok {
			return whole, true
		}
	}
	return append(b, descNone), depth <= maxDescriptorDepth
}

func appendUnderlying(b []byte, t reflect.Type, depth int) (_ []byte, ok bool) {
	if depth >= maxDescriptorDepth {
		return b, false
	}
	switch t.Kind() {
	case reflect.Pointer:
		b = append(b, descPointer)
	case reflect.Slice:
		b = append(b, descSlice)
	case reflect.Array:
		if t.Len() > maxDescribedArray || t.Size() > maxDescribedArray {
			return b, false
		}
		b = binary.AppendUvarint(append(b, descArray), uint64(t.Len()))
	case reflect.Map:
		b, ok = appendDescriptor(append(b, descMap), t.Key(), depth+1)
		if !ok {
			return b, false
		}
	default:
		i := slices.IndexFunc(builtinTypes, func(basic reflect.Type) bool {
			return basic != nil && basic.Kind() == t.Kind() && basic.PkgPath() == ""
		})
		return append(b, byte(i)), i >= 0 && t.Kind() != reflect.Interface
	}
	return appendDescriptor(b, t.Elem(), depth+1)
}

// described caches describedPlan.
var described struct {
	plans readmostly.Map[string, describedType]
	mu    sync.Mutex // held while a descriptor is parsed
	count int        // of plans
}

type describedType struct {
	plan  *plan
	err   error
	names uint64 // typereg.Names when it was parsed
}

var (
	errDescriptor   = errors.New("invalid hint for a type")
	errTooManyTypes = errors.New("other nodes have sent more than 4096 different types in interfaces")
)

// describedPlan returns the plan of the type that a descriptor names, or nil if this program has no such type.
func describedPlan(descriptor []byte) (*plan, error) {
	names := typereg.Names()
	c, known := described.plans.Load(unsafe.String(unsafe.SliceData(descriptor), len(descriptor)))
	if known && c.names == names {
		return c.plan, c.err
	}
	if len(descriptor) > maxDescriptorBytes {
		return nil, errDescriptor
	}
	described.mu.Lock()
	defer described.mu.Unlock()
	if _, known := described.plans.Load(string(descriptor)); !known {
		if described.count == maxDescribedTypes {
			return nil, errTooManyTypes
		}
		described.count++
	}
	c = describedType{names: names}
	var t reflect.Type
	t, c.err = parseDescriptor(descriptor)
	if t != nil {
		c.plan, _ = planFor(t) // a type that cannot travel here is as good as unknown
	}
	described.plans.Store(string(descriptor), c)
	return c.plan, c.err
}

func parseDescriptor(descriptor []byte) (reflect.Type, error) {
	p := descriptorParser{rest: descriptor}
	t := p.typ(0)
	if p.failed || len(p.rest) > 0 || t != nil && t != errorType && t.Kind() == reflect.Interface {
		return nil, errDescriptor
	}
	return t, nil
}

type descriptorParser struct {
	rest   []byte
	failed bool
}

// number reads a number up to limit.
func (p *descriptorParser) number(limit int) int {
	v, n := binary.Uvarint(p.rest)
	if n <= 0 || v > uint64(limit) {
		p.failed, p.rest = true, nil
		return 0
	}
	p.rest = p.rest[n:]
	return int(v)
}

func (p *descriptorParser) name() string {
	n := p.number(maxDescriptorBytes)
	if n > len(p.rest) {
		p.failed, p.rest = true, nil
		return ""
	}
	name := string(p.rest[:n])
	p.rest = p.rest[n:]
	return name
}

// typ reads a type, and returns nil if it is unknown.
func (p *descriptorParser) typ(depth int) reflect.Type {
	code := p.number(descNone)
	p.failed = p.failed || depth > maxDescriptorDepth+1
	if p.failed {
		return nil
	}
	switch code {
	case descPointer:
		if elem := p.typ(depth + 1); elem != nil {
			return reflect.PointerTo(elem)
		}
	case descSlice:
		if elem := p.typ(depth + 1); elem != nil {
			return reflect.SliceOf(elem)
		}
	case descMap:
		if key, elem := p.typ(depth+1), p.typ(depth+1); key != nil && elem != nil && key.Comparable() {
			return reflect.MapOf(key, elem)
		}
	case descArray:
		n := p.number(maxDescribedArray)
		if elem := p.typ(depth + 1); elem != nil && uint64(n)*uint64(elem.Size()) <= maxDescribedArray {
			return reflect.ArrayOf(n, elem)
		}
	case descNamed:
		kind, goName, stored := reflect.Kind(p.number(int(reflect.UnsafePointer))), p.name(), p.name()
		underlying := p.typ(depth + 1)
		if t := namedType(goName, stored); t != nil && t.Kind() == kind {
			return t
		}
		return underlying
	default:
		if code < len(builtinTypes) {
			return builtinTypes[code]
		}
	}
	return nil
}

// namedType finds a declared type. Its registered name comes first, because that survives a rename.
func namedType(goName, stored string) reflect.Type {
	if list := typereg.StoredTypes(stored); len(list) == 1 {
		return list[0]
	}
	return typereg.ByGoName(goName)
}
