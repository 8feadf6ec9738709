// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/typereg"
)

// The content of an interface is {"$type": type, "$value": value}, or just the value if encoding/json would decode it
// to the same type. A type is written as in Go, with the names of builtin and of the registry: "[]*paid". A registered
// name is quoted if it is ambiguous, and followed by the Go name in parentheses if several types share it.
const typeSyntax = `*[]()"`

func (w *jsonWriter) dynamic(v reflect.Value) error {
	content := addressable(v.Elem())
	p, err := dynamicPlan(content.Type())
	if err != nil {
		return err
	}
	if isPlainJSON(content) {
		return w.value(p, content)
	}
	w.raw("{")
	w.member(0, jsonType)
	w.buf = appendQuoted(w.buf, typeText(p.typ))
	w.member(1, jsonValue)
	err = w.value(p, content)
	w.raw("}")
	return err
}

func isPlainJSON(v reflect.Value) bool {
	switch v.Type() {
	case builtin["bool"]:
		return true
	case builtin["string"]:
		return utf8.ValidString(v.String())
	case builtin["float64"]:
		return !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0)
	case listType:
		return !v.IsNil()
	case objectType:
		return !v.IsNil() && !hasReservedKey(v)
	}
	return false
}

func hasReservedKey(object reflect.Value) bool {
	return object.MapIndex(reflect.ValueOf(jsonType)).IsValid() || object.MapIndex(reflect.ValueOf(jsonValue)).IsValid()
}

// typeText names a type that appendType accepts.
func typeText(t reflect.Type) string {
	if name, ok := builtinNames[t]; ok {
		return name
	}
	if name, ok := typereg.StoredName(t); ok {
		if len(typereg.StoredTypes(name)) > 1 {
			return quoteName(name) + "(" + quoteName(typereg.StructName(t)) + ")"
		}
		return quoteName(name)
	}
	switch t.Kind() {
	case reflect.Pointer:
		return "*" + typeText(t.Elem())
	case reflect.Slice:
		return "[]" + typeText(t.Elem())
	}
	return "map[" + typeText(t.Key()) + "]" + typeText(t.Elem())
}

func quoteName(name string) string {
	if name == "" || builtin[name] != nil || strings.ContainsAny(name, typeSyntax) || !utf8.ValidString(name) {
		return strconv.Quote(name)
	}
	return name
}

func (r *jsonReader) dynamic(iface *plan, v reflect.Value) error {
	if r.beginsWith(jsonType) {
		return r.typed(iface, v)
	}
	first := r.peek()
	if iface.typ.NumMethod() == 0 && (first == '[' || first == '{') {
		t := listType
		if first == '{' {
			t = objectType
		}
		err := r.content(t, v)
		if err == nil && t == objectType && hasReservedKey(v.Elem()) {
			err = fmt.Errorf("found an object with %q or %q, expected %[1]q as its first member", jsonType, jsonValue)
		}
		return err
	}
	tok, err := r.token()
	if err != nil {
		return err
	}
	if _, isDelim := tok.(json.Delim); isDelim || iface.typ.NumMethod() > 0 {
		return unexpected(tok, iface.expected())
	}
	if number, ok := tok.(json.Number); ok {
		f, err := number.Float64()
		if err != nil || roundsInteger(string(number), f) {
			return unexpected(tok, fmt.Sprintf(`a number that fits float64, or a type as in {%q: "int64", %q: 1}`, jsonType, jsonValue))
		}
		tok = f
	}
	v.Set(reflect.ValueOf(tok))
	return nil
}

// roundsInteger reports whether text is an integer that is neither the exact nor the shortest form of f.
func roundsInteger(text string, f float64) bool {
	return !strings.ContainsAny(text, ".eE") && text != strconv.FormatFloat(f, 'f', -1, 64) && text != strconv.FormatFloat(f, 'f', 0, 64)
}

func (r *jsonReader) typed(iface *plan, v reflect.Value) error {
	var t reflect.Type
	err := r.object(nil, func(name string) error {
		switch {
		case t == nil:
			text, err := r.string(aString)
			if err == nil {
				t, err = contentType(text, iface)
			}
			return err
		case name == jsonValue && v.IsNil():
			return r.content(t, v)
		}
		return fmt.Errorf("found the member %s, expected only one %q and one %q", excerpt(name), jsonType, jsonValue)
	})
	if err == nil && v.IsNil() {
		err = fmt.Errorf("found only %q, expected %q after it", jsonType, jsonValue)
	}
	return err
}

// content reads a t into the interface v, which gets a pointer to it if only that has the methods.
func (r *jsonReader) content(t reflect.Type, v reflect.Value) error {
	p, err := dynamicPlan(t)
	if err != nil {
		return err
	}
	content := reflect.New(t)
	if err := r.value(p, content.Elem()); err != nil {
		return err
	}
	if t.Implements(v.Type()) {
		content = content.Elem()
	}
	v.Set(content)
	return nil
}

func contentType(text string, iface *plan) (reflect.Type, error) {
	parser := typeParser{text}
	t := parser.typ(iface.typ, 0)
	if t != nil && parser.rest == "" && t.Kind() != reflect.Interface &&
		(t.Implements(iface.typ) || reflect.PointerTo(t).Implements(iface.typ)) {
		return t, nil
	}
	expected := `a registered name, or a Go type such as "int64" or "[]string"`
	if iface.typ.NumMethod() > 0 {
		var names []string
		for _, t := range typereg.Stored() {
			if reflect.PointerTo(t).Implements(iface.typ) {
				names = append(names, typeText(t))
			}
		}
		slices.Sort(names)
		expected = fmt.Sprintf("a registered %v: %s", iface.typ, strings.Join(names, ", "))
	}
	return nil, fmt.Errorf("found the type %s, expected %s", excerpt(text), expected)
}

// typeParser reads the result of typeText.
type typeParser struct{ rest string }

func (p *typeParser) accept(prefix string) (ok bool) {
	p.rest, ok = strings.CutPrefix(p.rest, prefix)
	return ok
}

// typ returns nil for an invalid or unknown type.
func (p *typeParser) typ(iface reflect.Type, depth int) reflect.Type {
	switch {
	case depth > maxTypeDepth:
	case p.accept("*"):
		if elem := p.typ(iface, depth+1); elem != nil {
			return reflect.PointerTo(elem)
		}
	case p.accept("[]"):
		if elem := p.typ(anyType, depth+1); elem != nil {
			return reflect.SliceOf(elem)
		}
	case p.accept("map["):
		if key := p.typ(anyType, depth+1); key != nil && key.Comparable() && p.accept("]") {
			if elem := p.typ(anyType, depth+1); elem != nil {
				return reflect.MapOf(key, elem)
			}
		}
	default:
		return p.named(iface)
	}
	return nil
}

func (p *typeParser) named(iface reflect.Type) reflect.Type {
	name, quoted := p.name()
	if t := builtin[name]; t != nil && !quoted {
		return t
	}
	var goName string
	if p.accept("(") {
		goName, _ = p.name()
		if !p.accept(")") {
			return nil
		}
	}
	t, _ := registered(name, goName, iface) // the caller lists the alternatives
	return t
}

func (p *typeParser) name() (name string, quoted bool) {
	if literal, err := strconv.QuotedPrefix(p.rest); err == nil && literal[0] == '"' {
		p.rest = p.rest[len(literal):]
		name, _ = strconv.Unquote(literal) // QuotedPrefix has checked it
		return name, true
	}
	n := strings.IndexAny(p.rest, typeSyntax)
	if n < 0 {
		n = len(p.rest)
	}
	name, p.rest = p.rest[:n], p.rest[n:]
	return name, false
}
