// SPDX-License-Identifier: Apache-2.0

package scalar

import (
	"reflect"
	"sync/atomic"
)

// Field is one field that travels.
type Field struct {
	Kind   reflect.Kind // Bool, an integer, Float32, Float64, String, or Slice for bytes
	Offset uintptr
}

// Layout describes a scalar record. It is never changed.
type Layout struct {
	Tag    string
	Fields []Field // at least one
}

var planner atomic.Pointer[func(reflect.Type) *Layout]

// SetPlanner tells how to find the layout of a type. Package etf does so when the program starts.
func SetPlanner(f func(reflect.Type) *Layout) { planner.Store(&f) }

// Of gives the layout of a registered struct, nil if it is no scalar record.
func Of(t reflect.Type) *Layout {
	if f := planner.Load(); f != nil {
		return (*f)(t)
	}
	return nil
}

// The tags of Erlang's term format that scalar fields have.
const (
	tagFloat    = 70
	tagSmallInt = 97
	tagInt      = 98
	tagBinary   = 109
	tagSmallBig = 110

	atomTrue  = "\x77\x04true"
	atomFalse = "\x77\x05false"
)
