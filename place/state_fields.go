// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

func init() { banyan.RegisterType[field]("{}") }

// field is an exported field of a state, as it is saved. By its name it is found again in a later program, whose
// state may have others, too.
type field struct {
	Name string
	Data []byte
}

// fields writes the exported fields of a state that is a pointer to a struct.
func fields(state any) ([]byte, error) { //lint:any of the user's type
	v, err := structOf(state)
	if err != nil {
		return nil, err
	}
	var list []field
	for f, at := range exported(v) {
		data, err := etf.Marshal(at.Interface())
		if err != nil && typereg.CanTravel(f.Type) != nil { // the program is wrong, and not this value
			err = fmt.Errorf("%w: %w", banyan.ErrNotRegistered, err)
		}
		if err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
		list = append(list, field{f.Name, data})
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%T has no exported field, so nothing would be saved: export them, or give it the methods "+
			"Snapshot and Restore", state)
	}
	return etf.Marshal(list)
}

// savedField is an exported field of a state with the value that was saved of it.
type savedField struct {
	now reflect.Value // can be set
	was reflect.Value
}

// readFields finds the exported fields of a state in what was saved. whole: neither side has others.
func readFields(state any, data []byte) (found []savedField, whole bool, err error) { //lint:any of the user's type
	v, err := structOf(state)
	if err != nil {
		return nil, false, err
	}
	var list []field
	if err := etf.Unmarshal(data, &list); err != nil {
		return nil, false, err
	}
	whole = true
	for f, at := range exported(v) {
		i := slices.IndexFunc(list, func(s field) bool { return s.Name == f.Name })
		if i < 0 {
			whole = false
			continue
		}
		was := reflect.New(f.Type)
		if err := etf.Unmarshal(list[i].Data, was.Interface()); err != nil {
			return nil, false, fmt.Errorf("field %s: %w", f.Name, err)
		}
		found = append(found, savedField{at, was.Elem()})
	}
	return found, whole && len(found) == len(list), nil
}

// sameFields reports whether two encodings of a state's fields decode to the same values, and have no other fields.
func sameFields(state any, a, b []byte) bool { //lint:any of the user's type
	first, wholeA, errA := readFields(state, a)
	second, wholeB, errB := readFields(state, b)
	return errA == nil && errB == nil && wholeA && wholeB && slices.EqualFunc(first, second, func(x, y savedField) bool {
		return reflect.DeepEqual(x.was.Interface(), y.was.Interface())
	})
}

// alike remembers what writtenAlike has found, by type.
var alike sync.Map

// writtenAlike reports whether a state is always written as the same bytes as long as it is the same: one without maps,
// as far as its type tells, or with a form of its own.
func writtenAlike(t reflect.Type) bool {
	if t == nil || t.Implements(reflect.TypeFor[Snapshotter]()) {
		return true
	}
	known, ok := alike.Load(t)
	if !ok {
		fixed := t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct
		for i := 0; fixed && i < t.Elem().NumField(); i++ {
			f := t.Elem().Field(i)
			fixed = !f.IsExported() || !typereg.Travels(f) || plain(f.Type, 0)
		}
		known, _ = alike.LoadOrStore(t, fixed)
	}
	return known.(bool)
}

// plain reports whether values of a type have nothing in them that is written in any order. Types that refer to
// themselves are not looked through.
func plain(t reflect.Type, depth int) bool {
	switch k := t.Kind(); {
	case depth > 10 || t.Implements(reflect.TypeFor[etf.TermMarshaler]()) || reflect.PointerTo(t).Implements(reflect.TypeFor[etf.TermMarshaler]()):
		return false
	case k <= reflect.Complex128 || k == reflect.String:
		return true
	case k == reflect.Slice || k == reflect.Array || k == reflect.Pointer:
		return plain(t.Elem(), depth+1)
	case k == reflect.Struct:
		for i := range t.NumField() {
			if !plain(t.Field(i).Type, depth+1) {
				return false
			}
		}
		return true
	}
	return false
}

// setFields sets the exported fields, and none of them if one cannot be read. The others, and those that were not
// saved, stay as the constructor made them.
func setFields(state any, data []byte) error { //lint:any of the user's type
	found, _, err := readFields(state, data)
	for _, f := range found {
		remakeMaps(f.was, f.now)
		f.now.Set(f.was)
	}
	return err
}

// remakeMaps makes the maps of a decoded value that the constructor has made in its own. An empty map decodes as nil.
func remakeMaps(decoded, constructed reflect.Value) {
	switch decoded.Kind() {
	case reflect.Map:
		if decoded.IsNil() && !constructed.IsNil() && decoded.CanSet() {
			decoded.Set(reflect.MakeMap(decoded.Type()))
		}
	case reflect.Pointer:
		if !decoded.IsNil() && !constructed.IsNil() {
			remakeMaps(decoded.Elem(), constructed.Elem())
		}
	case reflect.Struct:
		for i := range decoded.NumField() {
			if decoded.Type().Field(i).IsExported() {
				remakeMaps(decoded.Field(i), constructed.Field(i))
			}
		}
	}
}

// exported goes through the fields that are saved: those that would travel in a message.
func exported(v reflect.Value) iter.Seq2[reflect.StructField, reflect.Value] {
	return func(yield func(reflect.StructField, reflect.Value) bool) {
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && typereg.Travels(f) && !yield(f, v.Field(i)) {
				return
			}
		}
	}
}

func structOf(state any) (reflect.Value, error) { //lint:any of the user's type
	v := reflect.ValueOf(state)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return v, fmt.Errorf("%T is no pointer to a struct: give it the methods Snapshot and Restore", state)
	}
	return v.Elem(), nil
}
