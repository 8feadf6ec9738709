// SPDX-License-Identifier: Apache-2.0

package db

// Package etf encodes some values that it cannot decode into their Go type, because the receiver of a message may be an
// Erlang process. As a row, such a term would be lost. NewTable therefore inspects the value type once. If the type
// does not guarantee that its terms decode, Put decodes each one first. table_value.go says which values are terms.

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/typereg"
)

// readBack describes what Put must verify for a value type. The zero value verifies nothing.
type readBack struct {
	// remedies has one entry for each reason why a value of the type may not decode.
	remedies []string
	// oneWay is the path of a type that has MarshalTerm but no UnmarshalTerm, or empty. Its term may decode without an
	// error and yet to another value.
	oneWay string
}

const (
	remedyInterface = "a value in an interface with methods must be a struct that is registered without a name"
	remedyTerm      = "a term in an interface must be valid: its maps need distinct keys"
	remedyKey       = "map keys must decode to distinct, hashable values: use a concrete key type that is not a pointer"
	remedyMethods   = "a type with MarshalTerm needs an UnmarshalTerm that accepts its term without a node " +
		"(store a PID or a name instead of a Ref)"
	remedyText  = "UnmarshalText must accept what MarshalText returns"
	remedyError = "a value type that implements error must be a registered struct, or a field of a struct"
)

// checkReadBack returns an error if encoded, the encoding of v, would not read back.
func (t *untypedTable) checkReadBack(rows *codec.Rows, v typedValue, encoded []byte) error {
	decoded := reflect.New(t.valueType)
	if _, err := rows.Decode(encoded, decoded.Interface()); err != nil {
		return fmt.Errorf("the value could not be read back: %w; %s", err, strings.Join(t.readBack.remedies, "; "))
	}
	back := decoded.Elem().Interface()
	if t.readBack.oneWay == "" && rows.Direct() || reflect.DeepEqual(v, back) {
		return nil
	}
	// The values also differ in harmless ways, such as empty and nil slices. Their terms do not.
	written, err := etf.TermOf(v)
	if err != nil {
		return err
	}
	switch read, err := etf.TermOf(back); {
	case err == nil && etf.Equal(written, read):
		return nil
	case t.readBack.oneWay == "":
		return errors.New("the value would read back changed, because the fields of a tuple have changed: that " + needsVersion)
	}
	return fmt.Errorf("the value would read back changed: %s has MarshalTerm but no UnmarshalTerm: add one", t.readBack.oneWay)
}

// checkCounter returns an error if by is not stored as the integer that Add would write.
func checkCounter[V ~int | ~int64](by V) error {
	// In an array, a number that implements error is encoded as a number.
	own, err := etf.Marshal([1]V{by})
	if err != nil {
		return nil // MarshalTerm may reject a difference, such as a negative one, and still accept the sum
	}
	term, _, err := etf.DecodeTerm(own, etf.Limits{})
	if err == nil && !etf.Equal(term, etf.List{int64(by)}) {
		err = fmt.Errorf("cannot add: the MarshalTerm of %T does not return its integer value: use Get and Put", by)
	}
	return err
}

// readBackOf inspects a value type.
func readBackOf(t reflect.Type) (r readBack) {
	if t.Kind() != reflect.Interface && t.Implements(reflect.TypeFor[error]()) {
		r.add(remedyError) // at the top level it may be encoded as {error, Reason}
	}
	r.inspect(t, t.String(), map[reflect.Type]bool{})
	return r
}

func (r *readBack) add(remedy string) {
	if !slices.Contains(r.remedies, remedy) {
		r.remedies = append(r.remedies, remedy)
	}
}

func (r *readBack) inspect(t reflect.Type, path string, seen map[reflect.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	marshals := reflect.PointerTo(t).Implements(reflect.TypeFor[etf.TermMarshaler]())
	unmarshals := reflect.PointerTo(t).Implements(reflect.TypeFor[etf.TermUnmarshaler]())
	if marshals || unmarshals {
		r.add(remedyMethods)
	}
	if marshals && !unmarshals {
		r.oneWay = cmp.Or(r.oneWay, path)
	}
	switch t.Kind() {
	case reflect.Interface:
		if t.NumMethod() > 0 && t != reflect.TypeFor[error]() {
			r.add(remedyInterface)
		} else {
			r.add(remedyTerm)
		}
	case reflect.Pointer:
		r.inspect(t.Elem(), path, seen)
	case reflect.Slice, reflect.Array:
		r.inspect(t.Elem(), path+"[]", seen)
	case reflect.Map:
		if !isPlainMapKey(t.Key()) {
			r.add(remedyKey)
		}
		r.inspect(t.Key(), path+"[key]", seen)
		r.inspect(t.Elem(), path+"[]", seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if !f.IsExported() || !typereg.Travels(f) {
				continue
			}
			if slices.Contains(strings.Split(f.Tag.Get("etf"), ",")[1:], "text") {
				r.add(remedyText)
			}
			r.inspect(f.Type, path+"."+f.Name, seen)
		}
	}
}

// isPlainMapKey reports whether distinct terms of t always decode to distinct, hashable values. Pointers and tag
// options read both nil and undefined as the zero value.
func isPlainMapKey(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Pointer:
		return false
	case reflect.Array:
		return isPlainMapKey(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() && (strings.Contains(f.Tag.Get("etf"), ",") || !isPlainMapKey(f.Type)) {
				return false
			}
		}
	}
	return true
}
