// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// The content of an interface is tagTyped and [type, value], or just the value where naturalType gives its type. A type
// is the name that it was registered with, or an array that begins with one of these words.
const (
	wordBuiltin = "go"  // name
	wordShared  = "is"  // registered name, Go name: several types have the former
	wordPointer = "*"   // type
	wordSlice   = "[]"  // type
	wordMap     = "map" // type, type
)

const maxTypeDepth = 6

// ErrUnregistered is the error of an interface that holds a type without a stored name.
var ErrUnregistered = errors.New("is not registered")

// ErrUnknownType is the error of a stored interface whose type only another build has.
var ErrUnknownType = errors.New("this build has not registered")

var (
	anyType    = reflect.TypeFor[any]()
	listType   = reflect.SliceOf(anyType)
	objectType = reflect.MapOf(reflect.TypeFor[string](), anyType)
)

// builtin has the types that an interface can hold without registration. Their names are stored.
var builtin = map[string]reflect.Type{
	"any": anyType, "bool": reflect.TypeFor[bool](), "string": reflect.TypeFor[string](), "struct{}": reflect.TypeFor[struct{}](),
	"int": reflect.TypeFor[int](), "int8": reflect.TypeFor[int8](), "int16": reflect.TypeFor[int16](),
	"int32": reflect.TypeFor[int32](), "int64": reflect.TypeFor[int64](),
	"uint": reflect.TypeFor[uint](), "uint8": reflect.TypeFor[uint8](), "uint16": reflect.TypeFor[uint16](),
	"uint32": reflect.TypeFor[uint32](), "uint64": reflect.TypeFor[uint64](),
	"float32": reflect.TypeFor[float32](), "float64": reflect.TypeFor[float64](),
	"complex64": reflect.TypeFor[complex64](), "complex128": reflect.TypeFor[complex128](),
	"time.Time": timeType, "time.Duration": reflect.TypeFor[time.Duration](),
	"json.Number": reflect.TypeFor[json.Number](), "json.RawMessage": reflect.TypeFor[json.RawMessage](),
	"big.Int": reflect.TypeFor[big.Int](), "big.Rat": reflect.TypeFor[big.Rat](), "big.Float": reflect.TypeFor[big.Float](),
	"netip.Addr": reflect.TypeFor[netip.Addr](), "netip.Prefix": reflect.TypeFor[netip.Prefix](),
	"etf.Atom": reflect.TypeFor[etf.Atom](), "etf.Tuple": reflect.TypeFor[etf.Tuple](), "etf.List": reflect.TypeFor[etf.List](),
	"etf.Map": reflect.TypeFor[etf.Map](), "etf.PID": reflect.TypeFor[etf.PID](), "etf.Reference": reflect.TypeFor[etf.Reference](),
}

var builtinNames = func() map[reflect.Type]string {
	names := map[reflect.Type]string{}
	for name, t := range builtin {
		names[t] = name
	}
	return names
}()

// naturalType returns the type of an item in an interface that has no tagTyped, or nil.
func naturalType(first byte) reflect.Type {
	switch major := first & 0xe0; {
	case major <= majorNegative:
		return reflect.TypeFor[int]()
	case major == majorText:
		return reflect.TypeFor[string]()
	case major == majorArray:
		return listType
	case major == majorMap:
		return objectType
	case first == itemTrue || first == itemFalse:
		return reflect.TypeFor[bool]()
	case first == headFloat32 || first == headFloat64:
		return reflect.TypeFor[float64]()
	}
	return nil
}

// naturalScalar writes the content of an any if that is a scalar that needs no type, as most are.
func (e *encoder) naturalScalar(content reflect.Value) (written bool) {
	start := len(e.buf)
	switch t := content.Type(); t {
	case reflect.TypeFor[int]():
		e.buf = appendInt(e.buf, content.Int())
	case reflect.TypeFor[float64]():
		e.float(content.Float())
	case reflect.TypeFor[string]():
		if e.exceeds(content.Len()) {
			return false
		}
		e.buf = appendString(e.buf, content.String())
		if naturalType(e.buf[start]) != t { // it is not UTF-8
			e.buf = e.buf[:start]
		}
	}
	return len(e.buf) > start
}

func (e *encoder) dynamic(iface *plan, v reflect.Value) error {
	if e.naturalScalar(v.Elem()) {
		return nil
	}
	t := v.Elem().Type()
	name, err := appendType(appendLen(appendTag(make([]byte, 0, 64), tagTyped), majorArray, 2), t, 0)
	if errors.Is(err, ErrUnregistered) && iface.typ.NumMethod() == 0 && t.Implements(reflect.TypeFor[error]()) {
		err = fmt.Errorf("it holds an error of type %v, which %w: declare it as error instead of any, "+
			"or call banyan.RegisterType if the type is your own", t, ErrUnregistered)
	}
	var p *plan
	if err == nil {
		p, err = dynamicPlan(t)
	}
	if err != nil {
		if !e.lossy || iface.typ.NumMethod() > 0 {
			return err
		}
		term, termErr := marshalTerm(v.Addr())
		if termErr != nil {
			return err
		}
		e.buf = appendBytes(appendTag(e.buf, tagTerm), term)
		return nil
	}
	content := reflect.New(t).Elem()
	content.Set(v.Elem())
	start, natural := len(e.buf), t.Name() == "" && (t == listType || t == objectType) || t.PkgPath() == "" && t.Name() != ""
	if !natural {
		e.buf = append(e.buf, name...)
	}
	if err := e.value(p, content); err != nil {
		return err
	}
	if natural && naturalType(e.buf[start]) != t {
		e.buf = slices.Insert(e.buf, start, name...)
	}
	return nil
}

// dynamicPlan is planOf for a type that was not checked with the type of the state.
func dynamicPlan(t reflect.Type) (*plan, error) {
	if _, ok := builtinNames[t]; ok || t == listType || t == objectType {
		return planOf(t)
	}
	checked, err := ValueType(t)
	if err != nil {
		return nil, at(fmt.Sprintf(".(%v)", t), err)
	}
	return checked.plan, nil
}

func appendType(b []byte, t reflect.Type, depth int) (_ []byte, err error) {
	word := func(w string, n int) []byte { return appendString(appendLen(b, majorArray, 1+n), w) }
	if name, ok := builtinNames[t]; ok {
		return appendString(word(wordBuiltin, 1), name), nil
	}
	if name, ok := typereg.StoredName(t); ok {
		if len(typereg.StoredTypes(name)) > 1 {
			return appendString(appendString(word(wordShared, 2), name), typereg.StructName(t)), nil
		}
		return appendString(b, name), nil
	}
	switch kind := t.Kind(); {
	case t.Name() != "":
		return nil, fmt.Errorf("it holds a %v, which %w: call banyan.RegisterType[%v](\"name\")", t, ErrUnregistered, t)
	case depth == maxTypeDepth:
	case kind == reflect.Pointer:
		return appendType(word(wordPointer, 1), t.Elem(), depth+1)
	case kind == reflect.Slice:
		return appendType(word(wordSlice, 1), t.Elem(), depth+1)
	case kind == reflect.Map:
		b, err = appendType(word(wordMap, 2), t.Key(), depth+1)
		if err != nil {
			return nil, err
		}
		return appendType(b, t.Elem(), depth+1)
	}
	return nil, fmt.Errorf("it holds a %v, which has no name: declare a type for it, and call banyan.RegisterType", t)
}

// contentPlan consumes the type of the content of an interface.
func (r *reader) contentPlan(iface *plan) (*plan, error) {
	t := naturalType(r.peek())
	if r.acceptTag(tagTyped) && r.accept(majorArray|2) {
		var err error
		t, err = r.typ(iface.typ, 0)
		if err != nil {
			return nil, err
		}
	}
	switch {
	case t == nil || t == anyType:
		return nil, fmt.Errorf("the stored value is %s, which does not fit %v", r.describe(), iface.typ)
	case !t.Implements(iface.typ) && !reflect.PointerTo(t).Implements(iface.typ):
		return nil, fmt.Errorf("the stored value is a %v, which does not implement %v", t, iface.typ)
	}
	return dynamicPlan(t)
}

func (r *reader) typ(iface reflect.Type, depth int) (reflect.Type, error) {
	if r.isString() {
		return registered(string(r.bytes()), "", iface)
	}
	n, word := r.length(majorArray), string(r.bytes())
	switch {
	case depth > maxTypeDepth:
	case word == wordBuiltin && n == 2:
		if t := builtin[string(r.bytes())]; t != nil {
			return t, nil
		}
	case word == wordShared && n == 3:
		return registered(string(r.bytes()), string(r.bytes()), iface)
	case word == wordPointer && n == 2:
		elem, err := r.typ(iface, depth+1)
		if err != nil {
			return nil, err
		}
		return reflect.PointerTo(elem), nil
	case word == wordSlice && n == 2:
		elem, err := r.typ(anyType, depth+1)
		if err != nil {
			return nil, err
		}
		return reflect.SliceOf(elem), nil
	case word == wordMap && n == 3:
		key, err := r.typ(anyType, depth+1)
		if err != nil {
			return nil, err
		}
		elem, err := r.typ(anyType, depth+1)
		if err != nil {
			return nil, err
		}
		if key.Comparable() {
			return reflect.MapOf(key, elem), nil
		}
	}
	return nil, errDamaged
}

// registered finds the implementation of iface that has a name. goName decides between several.
func registered(name, goName string, iface reflect.Type) (reflect.Type, error) {
	var found []reflect.Type
	for _, t := range typereg.StoredTypes(name) {
		if !reflect.PointerTo(t).Implements(iface) {
			continue
		}
		if typereg.StructName(t) == goName {
			return t, nil
		}
		found = append(found, t)
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("the stored value has the type %q, which %w as a %v: "+
			"call banyan.RegisterType for it", name, ErrUnknownType, iface)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("the stored value has the type %q, which is the name of both %v and %v: register the newer one "+
		"with another name", name, found[0], found[1])
}

func (d *decoder) dynamic(iface *plan, v reflect.Value) (*kept, error) {
	typed := d.major() == majorTag
	p, err := d.contentPlan(iface)
	if err != nil {
		return nil, err
	}
	content := reflect.New(p.typ)
	k, err := d.value(p, content.Elem())
	if err != nil {
		return nil, err
	}
	if p.typ.Implements(iface.typ) {
		content = content.Elem()
	}
	v.Set(content)
	if typed && k != nil {
		k = new(kept).with(indexKey(1), k)
	}
	return k, nil
}

// implementations returns the registered types that an interface with methods can hold, by name.
func implementations(iface *plan) map[string]reflect.Type {
	if iface.class != classInterface || iface.typ.NumMethod() == 0 {
		return nil
	}
	found := map[string]reflect.Type{}
	for name, t := range typereg.Stored() {
		if reflect.PointerTo(t).Implements(iface.typ) && found[name] == nil {
			found[name] = t
		}
	}
	return found
}
