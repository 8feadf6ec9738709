// SPDX-License-Identifier: Apache-2.0

package typereg

import (
	"iter"
	"reflect"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/readmostly"
)

// The names under which an interface in a saved state stores its content. Every explicitly registered type has one.
var (
	storedMu    sync.Mutex
	storedOrder []reflect.Type // append only
	storedNames readmostly.Map[reflect.Type, string]
	storedTypes readmostly.Map[string, []reflect.Type]
)

// provisional has the types whose stored name a registration replaces. Guarded by storedMu.
var provisional = map[reflect.Type]bool{}

func addStored(t reflect.Type, name string) { storeName(t, name, false) }

func storeName(t reflect.Type, name string, isProvisional bool) {
	storedMu.Lock()
	defer storedMu.Unlock()
	_, named := storedNames.Load(t)
	if named && (isProvisional || !provisional[t]) {
		return
	}
	provisional[t] = isProvisional
	defer AddGoName(t)
	if name == "" {
		name = StructName(t)
	}
	if others, _ := storedTypes.Load(name); !slices.Contains(others, t) {
		storedTypes.Store(name, append(slices.Clip(others), t))
	}
	storedNames.Store(t, name)
	if !named {
		storedOrder = append(storedOrder, t)
	}
}

// RegisterStored gives a stored name to a declared type that is neither a struct nor an interface. It reports false
// for other types.
func RegisterStored(t reflect.Type, name string) bool {
	if t.PkgPath() == "" || t.Kind() == reflect.Struct || t.Kind() == reflect.Interface {
		return false
	}
	name, _ = Parse(t, name)
	addStored(t, name)
	return true
}

// StoredName returns the stored name of a registered type.
func StoredName(t reflect.Type) (string, bool) { return storedNames.Load(t) }

// StoredTypes returns the types that have a stored name. The caller must not modify the result.
func StoredTypes(name string) []reflect.Type {
	list, _ := storedTypes.Load(name)
	return list
}

// Stored yields all stored names and their types, in the order of registration.
func Stored() iter.Seq2[string, reflect.Type] {
	return func(yield func(string, reflect.Type) bool) {
		storedMu.Lock()
		list := storedOrder
		storedMu.Unlock()
		for _, t := range list {
			if name, _ := storedNames.Load(t); !yield(name, t) {
				return
			}
		}
	}
}
