// SPDX-License-Identifier: Apache-2.0

package place

import (
	"testing"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place/internal/planner"
)

// A program may have saved its own planner.Order in an interface. A second type of that name makes it unreadable.
func TestPlannerTypesTakeNoStoredNames(t *testing.T) {
	for _, name := range []string{"planner.Order", "planner.Status", "planner.TreeRow"} {
		if types := typereg.StoredTypes(name); len(types) > 0 {
			t.Errorf("the stored name %q is taken by %s", name, typereg.GoName(types[0]))
		}
	}
}

func TestOrdersAndStatusesKeepTheirReleasedForm(t *testing.T) {
	type fields = map[etf.Atom]any
	for value, released := range map[any]fields{
		planner.Order{Child: "c", Node: "n", Agent: 1, Token: 2, Round: 3, Run: true, Rest: 4, From: "f", Before: "b"}: {
			"child": "c", "node": etf.Atom("n"), "agent": 1, "token": 2, "round": 3, "run": true, "rest": 4,
			"from": etf.Atom("f"), "before": "b"},
		planner.Status{Child: "c", Token: 1, State: 2, Why: "w", Lost: "l"}: {
			"child": "c", "token": 1, "state": 2, "why": "w", "lost": "l"},
	} {
		var terms [2]any
		for i, v := range []any{value, released} {
			data, err := etf.Marshal(v)
			if err == nil {
				err = etf.Unmarshal(data, &terms[i])
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !etf.Equal(terms[0], terms[1]) {
			t.Errorf("%T is sent as %v, want %v", value, terms[0], terms[1])
		}
	}
}
