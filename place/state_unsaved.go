// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// A strict node warns about a turn that changes an unexported field of a saved state. Such fields also hold
// dependencies, which other goroutines may be using. So the check reads only what is the state's own: it takes a map by
// its identity and length, and an interface or a pointer to a type with methods by its identity.

// unsavedWatch is what the check remembers for a format.
type unsavedWatch struct {
	before sync.Map // *activation to []string: the outlines of its fields before the open turn
	warned sync.Map // unsavedField; the first format has those of the whole node
}

// watchUnsaved notes the unsaved fields at the beginning of a turn.
func (a *activation) watchUnsaved() {
	if _, ok := a.saved.(*fieldState); !ok || a.tenure.p.strict == nil || a.message == "" { // Terminate has none
		return
	}
	if _, outlines := outlineUnsaved(reflect.ValueOf(a.state)); outlines != nil {
		a.format.unsaved.before.LoadOrStore(a, outlines)
	}
}

// checkUnsaved logs the unsaved fields that have changed since watchUnsaved, once for each type and field on a node.
func (a *activation) checkUnsaved() {
	p := a.tenure.p
	if p.strict == nil || a.saved == nil {
		return
	}
	before, ok := a.format.unsaved.before.LoadAndDelete(a)
	if !ok {
		return
	}
	fields, now := outlineUnsaved(reflect.ValueOf(a.state))
	for i, outline := range now {
		if outline == before.([]string)[i] {
			continue
		}
		state := reflect.TypeOf(a.state)
		if _, warned := p.formats[0].unsaved.warned.LoadOrStore(unsavedField{state, fields[i].Name}, true); !warned {
			logqueue.Of(p.node).Warn("unexported field is changed but not saved", "name", a.name, "state", state.String(),
				"field", fields[i].Name, "message", a.message,
				"remedy", "export the field, or tag it `place:\"-\"` if it need not survive a restart")
		}
	}
}

type unsavedField struct {
	state reflect.Type
	name  string
}

// outlineUnsaved returns the unsaved fields of a state and an outline of each, or nil if the state's lock is held.
func outlineUnsaved(state reflect.Value) (fields []reflect.StructField, outlines []string) {
	t, err := codec.StateType(state.Type())
	if err != nil {
		return nil, nil
	}
	fields = t.Unsaved()
	if len(fields) == 0 {
		return nil, nil
	}
	v := state.Elem()
	for i := range v.NumField() {
		if lock := lockIn(v.Field(i)); lock != nil {
			if !lock.TryLock() {
				return nil, nil
			}
			defer lock.Unlock()
		}
	}
	for _, f := range fields {
		outlines = append(outlines, string(appendOutline(nil, v.FieldByIndex(f.Index), maxOutlineDepth)))
	}
	return fields, outlines
}

type tryLocker interface {
	TryLock() bool
	Unlock()
}

// lockIn returns the mutex that an addressable field is or points to, or nil.
func lockIn(v reflect.Value) tryLocker {
	v = reflect.Indirect(v)
	if !v.IsValid() {
		return nil
	}
	switch v.Type() {
	case reflect.TypeFor[sync.Mutex]():
		return (*sync.Mutex)(v.Addr().UnsafePointer())
	case reflect.TypeFor[sync.RWMutex]():
		return (*sync.RWMutex)(v.Addr().UnsafePointer())
	}
	return nil
}

const (
	maxOutlineDepth = 6
	maxOutline      = 16 << 10
)

// appendOutline appends bytes that differ after most changes to v. It leaves out what could not be saved in any case:
// functions, channels and the types of package sync.
func appendOutline(b []byte, v reflect.Value, depth int) []byte {
	if depth == 0 || len(b) > maxOutline || synchronizes(v.Type()) {
		return b
	}
	switch v.Kind() {
	case reflect.Func, reflect.Chan:
	case reflect.Map:
		b = fmt.Appendf(b, "%x %d,", v.Pointer(), v.Len())
	case reflect.Interface:
		b = fmt.Append(b, v.IsNil())
		if !v.IsNil() && v.Elem().Kind() == reflect.Pointer {
			b = fmt.Appendf(b, "%x,", v.Elem().Pointer())
		} else if !v.IsNil() && v.NumMethod() == 0 {
			b = appendOutline(b, v.Elem(), depth-1)
		}
	case reflect.Pointer:
		b = fmt.Appendf(b, "%x,", v.Pointer())
		if !v.IsNil() && v.Type().NumMethod() == 0 && v.Elem().Kind() == reflect.Struct {
			b = appendOutline(b, v.Elem(), depth-1)
		}
	case reflect.Slice, reflect.Array:
		b = fmt.Append(b, v.Len(), ":")
		for i := 0; i < v.Len() && i < maxOutline && len(b) <= maxOutline; i++ {
			b = appendOutline(b, v.Index(i), depth-1)
		}
	case reflect.Struct:
		fields := slices.Collect(v.Type().Fields())
		if !slices.ContainsFunc(fields, func(f reflect.StructField) bool { return synchronizes(f.Type) }) {
			for i := range fields {
				b = appendOutline(b, v.Field(i), depth-1)
			}
		}
	default:
		b = fmt.Appendf(b, "%#v,", v)
	}
	return b
}

func synchronizes(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() == "sync" || t.PkgPath() == "sync/atomic"
}
