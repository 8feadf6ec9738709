// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"reflect"

	"github.com/banyan-go/banyan/internal/scalar"
	"github.com/banyan-go/banyan/internal/typereg"
)

func init() {
	scalar.SetPlanner(func(t reflect.Type) *scalar.Layout {
		for f := range t.Fields() { // a plan is for good, and other structs may not be registered yet
			if typereg.Travels(f) && !isScalar(f.Type) {
				return nil
			}
		}
		p, err := planFor(t)
		if err != nil {
			return nil
		}
		return p.layout
	})
}

// isScalar reports whether package scalar knows the kind of t.
func isScalar(t reflect.Type) bool {
	switch k := t.Kind(); k {
	case reflect.Bool, reflect.Float32, reflect.Float64, reflect.String:
		return true
	case reflect.Slice:
		return isByte(t.Elem())
	default:
		return k >= reflect.Int && k <= reflect.Uint64
	}
}

// layout describes a record to package scalar; nil if it is not scalar.
func (s *tuplePlan) layout() *scalar.Layout {
	if s.bare() {
		return nil
	}
	l := &scalar.Layout{Tag: string(s.name)}
	for _, f := range s.fields {
		if !f.plan.scalar {
			return nil
		}
		l.Fields = append(l.Fields, scalar.Field{Kind: f.plan.typ.Kind(), Offset: f.offset})
	}
	return l
}
