// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"reflect"
	"slices"
	"strconv"
	"time"
)

// maxValues bounds the values that are visited in one error. It also ends cycles.
const maxValues = 128

// content has the fields of an error that never change, and that are the same in each process.
//
// Like a local call, it takes an error for immutable unless it has a lock or an atomic. It does not read slices, maps
// or what other pointers than errors lead to: these may be shared with running code, or hold a stack trace.
type content struct {
	// fields has a path and a value for each, sorted. It omits zero values, so that a type can gain a field.
	fields  []string
	hasMap  bool
	visited int
}

func contentOf(v reflect.Value) content {
	var c content
	c.add("", v)
	slices.Sort(c.fields)
	return c
}

func (c *content) add(path string, v reflect.Value) {
	c.visited++
	if c.visited > maxValues {
		return
	}
	switch v.Kind() {
	case reflect.Map:
		c.hasMap = true
	case reflect.Interface:
		c.add(path, v.Elem())
	case reflect.Pointer:
		if v.Type().Implements(reflect.TypeFor[error]()) {
			c.add(path, v.Elem())
		}
	case reflect.Struct:
		c.addStruct(path, v)
	case reflect.Array:
		for i := range min(v.Len(), maxValues) {
			c.add(path+"."+strconv.Itoa(i), v.Index(i))
		}
	case reflect.Uintptr: // an address
	default:
		if value, ok := scalarOf(v); ok && !v.IsZero() {
			c.fields = append(c.fields, path+"="+value)
		}
	}
}

func (c *content) addStruct(path string, v reflect.Value) {
	if v.Type() == reflect.TypeFor[time.Time]() { // in a sentinel, it is when the process has started
		return
	}
	mutable := isSynchronized(v.Type())
	for f := range v.Type().Fields() {
		if mutable {
			c.hasMap = c.hasMap || f.Type.Kind() == reflect.Map
		} else {
			c.add(path+"."+f.Name, v.Field(f.Index[0]))
		}
	}
}

// isSynchronized reports whether a type is or holds a lock or an atomic, or points to one.
func isSynchronized(t reflect.Type) bool {
	named := t
	if t.Kind() == reflect.Pointer {
		named = t.Elem()
	}
	if named.PkgPath() == "sync" || named.PkgPath() == "sync/atomic" {
		return true
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	for f := range t.Fields() {
		if isSynchronized(f.Type) {
			return true
		}
	}
	return false
}

// scalarOf formats a string, a number or a boolean.
func scalarOf(v reflect.Value) (value string, ok bool) {
	switch {
	case v.Kind() == reflect.String:
		return shortened(v.String()), true
	case v.Kind() == reflect.Bool:
		return strconv.FormatBool(v.Bool()), true
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), true
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10), true
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'g', -1, 64), true
	}
	return "", false
}
