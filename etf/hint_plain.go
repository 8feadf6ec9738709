// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"math"
	"reflect"
	"strings"
	"unsafe"

	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/typereg"
)

var plainType = reflect.TypeFor[hint.Plain]()

// plainPlan is the plan of hint.Plain.
func plainPlan() *plan {
	return &plan{typ: plainType, dec: decDynamic, enc: func(e *Encoder, p unsafe.Pointer) error {
		v := *(*hint.Plain)(p)
		if e.hints != nil && e.keepsTypes && !isTerm(v) {
			return e.dynamic(v)
		}
		if e.hints != nil && namesItself(reflect.TypeOf(v)) {
			return e.term(v)
		}
		return e.unhinted(v)
	}}
}

// isTerm reports whether v has a type that its term is decoded as, so that it needs no hints.
func isTerm(v any) bool {
	switch v := v.(type) {
	case int, Atom, Tuple, List, Map, PID, Reference, Port, Export, Fun, NativeRecord, ImproperList, Bitstring:
		return true
	case []byte:
		return v != nil
	case float64:
		return !math.IsNaN(v) && !math.IsInf(v, 0)
	}
	return false
}

// hintWrappers wraps the plan of banyan.Ask and banyan.Tell, whose only field is a plain message.
func hintWrappers(p *plan) {
	name := p.typ.Name()
	if p.typ.PkgPath() != "github.com/banyan-go/banyan" || name != "Tell" && !strings.HasPrefix(name, "Ask[") {
		return
	}
	enc := p.enc
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		if e.hints != nil && e.keepsTypes {
			return e.dynamic(*(*any)(p))
		}
		return enc(e, p)
	}
}

// namesItself reports whether a value of type t, which may be nil, is decoded into a Go struct by its '__struct__' key.
func namesItself(t reflect.Type) bool {
	if t == nil {
		return false
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	name, _, _ := typereg.Name(t)
	named, _ := typereg.StructType(name)
	return named == t
}

// fieldType returns the type whose plan a field of struct t has. The event of an event.Manager[any] is a plain
// message, although package event wraps it in a typed one. A state machine travels as its state.
func fieldType(t reflect.Type, f reflect.StructField) reflect.Type {
	if f.Type == anyType && t.PkgPath() == "github.com/banyan-go/banyan/event" {
		return plainType
	}
	if state, isMachine := typereg.MachineState(f.Type); isMachine {
		return state.Type
	}
	return f.Type
}
