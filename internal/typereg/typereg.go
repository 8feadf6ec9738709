// SPDX-License-Identifier: Apache-2.0

package typereg

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/readmostly"
)

// entry is what is known of one type. Invariant: never changed once published.
type entry struct {
	name string // tuple tag, or '__struct__' name; empty for the forms without one
	form Form
}

// owner is a type with a '__struct__' name.
type owner struct {
	typ    reflect.Type
	shares bool // see RegisterMessage
}

var (
	mu      sync.Mutex // held by Register, so that a name has one owner
	types   readmostly.Map[reflect.Type, entry]
	structs readmostly.Map[string, reflect.Type] // by '__struct__' name; nil if several messages share it
	owners  = map[string]owner{}                 // the first type of each '__struct__' name; guarded by mu
)

// Register gives the struct type t its name and form on the wire, see [Parse].
// Registering the same type the same way again does nothing. It is an error when t is not a named struct, when t is
// registered already under another name or form, and when another type owns the '__struct__' name; the error names both.
func Register(t reflect.Type, name string) error { return register(t, name, false) }

// RegisterMessage is [Register] for a call or cast. Its receiver looks it up by server and name, so messages may share
// a '__struct__' name that they were given explicitly. [StructType] does not resolve a shared name.
func RegisterMessage(t reflect.Type, name string) error { return register(t, name, name != "") }

func register(t reflect.Type, name string, shares bool) error {
	if t == nil {
		return errors.New("typereg: the type is nil")
	}
	if t.Kind() != reflect.Struct || t.Name() == "" {
		return fmt.Errorf("typereg: %s is not a named struct type", t)
	}
	var e entry
	e.name, e.form = Parse(t, name)
	mu.Lock()
	defer mu.Unlock()
	if was, ok := types.Load(t); ok {
		if was == e {
			return nil
		}
		return fmt.Errorf("typereg: %s is registered as %s already and cannot become %s", t, was.form.show(was.name), e.form.show(e.name))
	}
	first, taken := owners[e.name]
	if taken && e.form == Struct && !(first.shares && shares) {
		return fmt.Errorf("typereg: %s.%s and %s.%s would both be '__struct__' => '%s': register one of them with a name",
			first.typ.PkgPath(), first.typ.Name(), t.PkgPath(), t.Name(), e.name)
	}
	types.Store(t, e) // first: who finds the type by its name asks for its form
	switch {
	case e.form != Struct:
	case taken:
		structs.Store(e.name, nil)
	default:
		owners[e.name] = owner{t, shares}
		structs.Store(e.name, t)
	}
	addStored(t, e.name)
	if Implied(t) {
		generation.Add(1)
	}
	return nil
}

// Name returns the name and the form t was registered under: the tag of a Record, or the '__struct__' name of a Struct.
// ok is false for a type that was never registered.
func Name(t reflect.Type) (name string, form Form, ok bool) {
	e, ok := types.Load(t)
	return e.name, e.form, ok
}

// StructType returns the type registered as the Struct of this name.
func StructType(structName string) (reflect.Type, bool) {
	t, _ := structs.Load(structName)
	return t, t != nil
}

// StructName is what stands behind '__struct__' for t: the last element of its package path and its name, as in
// "shop.Take". A version suffix of a module path (shop/v2) is passed over, so that a new major version of a package
// still speaks to the old one.
func StructName(t reflect.Type) string {
	dir := t.PkgPath()
	base := path.Base(dir)
	if isVersion(base) && strings.Contains(dir, "/") {
		base = path.Base(path.Dir(dir))
	}
	return base + "." + t.Name()
}

// isVersion reports whether s is v2, v3, v10 ...
func isVersion(s string) bool {
	if len(s) < 2 || s[0] != 'v' {
		return false
	}
	for _, c := range s[1:] {
		if c < '0' || c > '9' {
			return false
		}
	}
	return true
}
