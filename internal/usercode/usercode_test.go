// SPDX-License-Identifier: Apache-2.0

package usercode

import (
	"reflect"
	"testing"
	"time"
)

type (
	currency int
	tree     struct {
		Children []*tree
		Planted  time.Time
	}
)

func (*currency) MarshalText() ([]byte, error) { return nil, nil }

func TestIn(t *testing.T) {
	for typ, want := range map[reflect.Type]Use{
		nil:                                           Never,
		reflect.TypeFor[tree]():                       Never,
		reflect.TypeFor[struct{ Err error }]():        Maybe,
		reflect.TypeFor[*currency]():                  Declared,
		reflect.TypeFor[map[currency]error]():         Declared,
		reflect.TypeFor[[]struct{ In [1]currency }](): Declared,
	} {
		if got := In(typ); got != want {
			t.Errorf("%v: got %d, want %d", typ, got, want)
		}
	}
}
