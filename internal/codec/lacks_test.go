// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"reflect"
	"testing"
)

func lacksAfter[Old, New any](t *testing.T, old *Old) bool {
	t.Helper()
	typ, err := StateType(reflect.TypeFor[*New]())
	if err != nil {
		t.Fatal(err)
	}
	return typ.Lacks(stored(t, old).data, nil)
}

func TestLacksFieldsThatAConstructorCanSet(t *testing.T) {
	type state[L any] struct {
		Pointer *L
		List    []L
		Map     map[string]L
	}
	type pair[L any] struct{ Both [2]L }
	equal(t, lacksAfter[line, line](t, &line{}), false)
	equal(t, lacksAfter[taxedLine, line](t, &taxedLine{}), false)
	equal(t, lacksAfter[line, taxedLine](t, &line{}), true)
	equal(t, lacksAfter[pair[line], pair[taxedLine]](t, &pair[line]{}), true)
	equal(t, lacksAfter[state[line], state[taxedLine]](t, &state[line]{Pointer: &line{}}), true)
	equal(t, lacksAfter[state[line], state[taxedLine]](t, &state[line]{List: []line{{}}, Map: map[string]line{"a": {}}}), false)
}
