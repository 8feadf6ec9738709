// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"reflect"
	"slices"
	"sync"
)

var errUnexported = errors.New("it is unexported, so it would be neither saved nor rolled back: export it, or " + remedyExclude)

// Unsaved returns an error for each unexported field of a state that holds data, unless a tag says that it is not
// saved. Below the top of a state, and in all other values, such a field already fails the type's plan.
func (t *Type) Unsaved() []error {
	if !t.plan.root {
		return nil
	}
	return unsavedIn(t.plan.typ, t.plan.layout, "")
}

func unsavedIn(t reflect.Type, layout []member, path string) (list []error) {
	for f := range t.Fields() {
		i := slices.IndexFunc(layout, func(m member) bool { return m.decl.Index[0] == f.Index[0] })
		switch {
		case i >= 0 && layout[i].field == nil:
			list = append(list, unsavedIn(f.Type, layout[i].embedded, path+"."+f.Name)...)
		case i < 0 && !f.IsExported() && !excluded(f) && !isProtobufCache(t, f) && holdsData(f.Type):
			list = append(list, at(path+"."+f.Name, errUnexported))
		}
	}
	return list
}

// holdsData is false for functions, channels, locks and empty types. A sync.Map, a sync.Once and an atomic hold data.
func holdsData(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[*sync.Mutex](), reflect.TypeFor[*sync.RWMutex](), reflect.TypeFor[sync.Locker]():
		return false
	}
	return t.Kind() != reflect.Func && t.Kind() != reflect.Chan && t.Size() > 0
}
