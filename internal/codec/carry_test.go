// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"slices"
	"testing"
)

type line struct {
	Name string
	Qty  int
}

type taxedLine struct {
	Name     string
	Qty, Tax int
}

type cart[L any] struct {
	Lines, Done []L
	Current     L
	ByName      map[string]*L
	Table       tableOf[string, L]
}

// TestUnknownFieldsFollowTheirElement has an old build change a list in several ways within one turn.
func TestUnknownFieldsFollowTheirElement(t *testing.T) {
	type old = cart[line]
	type lines = []taxedLine
	for name, c := range map[string]struct {
		change      func(*old)
		lines, done lines
	}{
		"change all": {func(s *old) {
			for i := range s.Lines {
				s.Lines[i].Qty++
			}
		}, lines{{"a", 2, 10}, {"b", 3, 20}, {"c", 4, 30}}, nil},
		"change the label": {func(s *old) { s.Lines[1].Name = "x" }, lines{{"a", 1, 10}, {"x", 2, 20}, {"c", 3, 30}}, nil},
		"replace one":      {func(s *old) { s.Lines[1] = line{"x", 9} }, lines{{"a", 1, 10}, {"x", 9, 0}, {"c", 3, 30}}, nil},
		"replace all":      {func(s *old) { s.Lines = []line{{"x", 9}} }, lines{{"x", 9, 0}}, nil},
		"pop and push":     {func(s *old) { s.Lines = append(s.Lines[1:], line{"x", 1}) }, lines{{"b", 2, 20}, {"c", 3, 30}, {"x", 1, 0}}, nil},
		"remove one and change the next": {func(s *old) { s.Lines = s.Lines[1:]; s.Lines[0].Qty = 1 },
			lines{{"b", 1, 20}, {"c", 3, 30}}, nil},
		"change and sort": {func(s *old) {
			s.Lines[0].Qty = 7
			slices.SortFunc(s.Lines, func(a, b line) int { return a.Qty - b.Qty })
		}, lines{{"b", 2, 20}, {"c", 3, 30}, {"a", 7, 10}}, nil},
		"move to another list": {func(s *old) { s.Lines, s.Done = s.Lines[:1], s.Lines[1:] }, lines{{"a", 1, 10}}, lines{{"b", 2, 20}, {"c", 3, 30}}},
		"change, move and clear": {func(s *old) {
			s.Done = []line{s.Table.all()["t"]}
			s.Table.set("t", line{})
			s.Table = tableOf[string, line]{}
		}, lines{{"a", 1, 10}, {"b", 2, 20}, {"c", 3, 30}}, lines{{"t", 6, 60}}},
		"move from a field, a map and a table": {func(s *old) {
			s.Done = []line{s.Current, *s.ByName["m"], s.Table.all()["t"]}
			s.Current, s.ByName = line{}, nil
			Delete(s.Table.t, "t")
		}, lines{{"a", 1, 10}, {"b", 2, 20}, {"c", 3, 30}}, lines{{"f", 4, 40}, {"m", 5, 50}, {"t", 6, 60}}},
	} {
		t.Run(name, func(t *testing.T) {
			first := &cart[taxedLine]{Lines: lines{{"a", 1, 10}, {"b", 2, 20}, {"c", 3, 30}}, Current: taxedLine{"f", 4, 40},
				ByName: map[string]*taxedLine{"m": {"m", 5, 50}}}
			first.Table.set("t", taxedLine{"t", 6, 60})
			d, s := stored(t, first), &old{}
			tr := d.open(t, s)
			c.change(s)
			d.save(t, tr, unlimited)
			got := read[cart[taxedLine]](t, d)
			equal(t, got.Lines, c.lines)
			equal(t, got.Done, c.done)
			if got.Current.Name == "" {
				equal(t, got.Current.Tax, 0)
			}
		})
	}
}

func TestUnknownFieldsFollowAnID(t *testing.T) {
	type order struct{ ID, State string }
	type noted struct{ ID, State, Note string }
	type shop[O any] struct {
		Open   map[string]O
		Closed []O
	}
	d := stored(t, &shop[noted]{map[string]noted{"1": {"1", "open", "fragile"}}, []noted{{"0", "paid", "gift"}}})
	s := &shop[order]{}
	tr := d.open(t, s)
	s.Open, s.Closed = nil, []order{{"2", "paid"}, {"1", "paid"}}
	d.save(t, tr, unlimited)
	equal(t, read[shop[noted]](t, d).Closed, []noted{{"2", "paid", ""}, {"1", "paid", "fragile"}})
}

func TestDroppedFieldsAreDiscarded(t *testing.T) {
	type full struct {
		Lines      []taxedLine
		Note, Kept string
	}
	d := stored(t, &full{[]taxedLine{{"a", 1, 10}}, "note", "kept"})
	d.save(t, d.open(t, &struct{ Lines []line }{}, "Lines.Tax", "Note"), unlimited)
	equal(t, read[full](t, d), full{[]taxedLine{{"a", 1, 0}}, "", "kept"})
}

func TestUnknownFieldsLeaveWithTheirID(t *testing.T) {
	type invoice struct{ ID, Cents int }
	type taxed struct{ ID, Cents, Tax int }
	type books[I any] struct {
		Previous, Current I
		ByDesk            map[int]I
		Table             tableOf[int, I]
	}
	first := &books[taxed]{Previous: taxed{1, 5, 10}, Current: taxed{2, 5, 20}, ByDesk: map[int]taxed{1: {4, 5, 40}, 2: {5, 5, 50}}}
	first.Table.set(1, taxed{6, 5, 60})
	d, s := stored(t, first), &books[invoice]{}
	tr := d.open(t, s)
	*s = books[invoice]{Previous: s.Current, Current: invoice{3, 5}, ByDesk: map[int]invoice{1: s.ByDesk[2], 2: s.ByDesk[1]}}
	s.Table.set(2, invoice{6, 7})
	d.save(t, tr, unlimited)
	got := read[books[taxed]](t, d)
	equal(t, []taxed{got.Previous, got.Current, got.ByDesk[1], got.ByDesk[2], got.Table.all()[2]},
		[]taxed{{2, 5, 20}, {3, 5, 0}, {5, 5, 50}, {4, 5, 40}, {6, 7, 60}})
}
