// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"fmt"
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
		"replace one":  {func(s *old) { s.Lines[1] = line{"x", 9} }, lines{{"a", 1, 10}, {"x", 9, 0}, {"c", 3, 30}}, nil},
		"replace all":  {func(s *old) { s.Lines = []line{{"x", 9}} }, lines{{"x", 9, 0}}, nil},
		"pop and push": {func(s *old) { s.Lines = append(s.Lines[1:], line{"x", 1}) }, lines{{"b", 2, 20}, {"c", 3, 30}, {"x", 1, 0}}, nil},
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

type listOf[E any] struct{ List, Done []E }

// turn has a build whose elements are Old change a stored list, and returns what is stored afterwards.
func turn[Old, New any](t *testing.T, first []New, change func(*listOf[Old])) (_ listOf[New], refused bool) {
	t.Helper()
	d, s := stored(t, &listOf[New]{List: first}), &listOf[Old]{}
	tr := d.open(t, s)
	change(s)
	c, _, err := tr.Capture(unlimited, true)
	refused = errors.Is(err, ErrAmbiguous)
	if refused {
		if err := tr.RollBack(); err != nil {
			t.Fatal(err)
		}
		c, _, err = tr.Capture(unlimited, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	d.apply(c)
	return read[listOf[New]](t, d), refused
}

func TestAmbiguousChangesOfNamedElements(t *testing.T) {
	type old = listOf[line]
	type lines = []taxedLine
	removeFirst := func(s *old) { s.List = s.List[1:] }
	for name, c := range map[string]struct {
		first       lines
		change      func(*old)
		lines, done lines // both nil: it is refused
	}{
		"remove one of two equal":                 {first: lines{{"a", 1, 10}, {"a", 1, 20}}, change: removeFirst},
		"remove one of two that are wholly equal": {lines{{"a", 1, 10}, {"a", 1, 10}}, removeFirst, lines{{"a", 1, 10}}, nil},
		"remove one of two equal that lie apart": {lines{{"a", 1, 10}, {"b", 1, 0}, {"a", 1, 20}}, removeFirst,
			lines{{"b", 1, 0}, {"a", 1, 20}}, nil},
		"edit one of two equal": {lines{{"a", 1, 10}, {"a", 1, 20}}, func(s *old) { s.List[0].Qty++ },
			lines{{"a", 2, 10}, {"a", 1, 20}}, nil},
		"sort two equal": {lines{{"b", 1, 0}, {"a", 1, 10}, {"a", 1, 20}}, func(s *old) { s.List = append(s.List[1:], s.List[0]) },
			lines{{"a", 1, 10}, {"a", 1, 20}, {"b", 1, 0}}, nil},
		"rename":                       {lines{{"a", 1, 10}, {"b", 250, 20}}, func(s *old) { s.List[1].Name = "x" }, lines{{"a", 1, 10}, {"x", 250, 20}}, nil},
		"change and move the only one": {lines{{"a", 1, 10}}, func(s *old) { s.List, s.Done = nil, []line{{"a", 0}} }, nil, lines{{"a", 0, 10}}},
		"rename or replace":            {first: lines{{"a", 1, 10}}, change: func(s *old) { s.List[0] = line{"x", 1} }},
		"rename or replace, with nothing to lose": {lines{{"a", 1, 0}}, func(s *old) { s.List[0] = line{"x", 1} }, lines{{"x", 1, 0}}, nil},
		"a history of one kind": {lines{{"a", 100, 10}, {"a", 170, 20}}, func(s *old) { s.List = append(s.List[1:], line{"a", 200}) },
			lines{{"a", 170, 20}, {"a", 200, 0}}, nil},
		"a history with equal entries": {lines{{"a", 1, 10}, {"b", 1, 20}, {"a", 1, 30}},
			func(s *old) { s.List = append(s.List[1:], line{"c", 1}) }, lines{{"b", 1, 20}, {"a", 1, 30}, {"c", 1, 0}}, nil},
		"such a history, newest first": {lines{{"a", 1, 10}, {"b", 1, 20}, {"a", 1, 30}},
			func(s *old) { s.List = append([]line{{"c", 1}}, s.List[:2]...) }, lines{{"c", 1, 0}, {"a", 1, 10}, {"b", 1, 20}}, nil},
		"such a history in either direction": {first: lines{{"a", 1, 10}, {"b", 1, 20}, {"a", 1, 30}},
			change: func(s *old) { s.List = append(s.List[1:], line{"b", 1}) }},
		"such a history or a rotation": {first: lines{{"a", 1, 10}, {"b", 1, 20}, {"a", 1, 30}},
			change: func(s *old) { s.List = append(s.List[1:], line{"a", 1}) }},
		"a queue or an increment": {first: lines{{"a", 1, 10}, {"a", 2, 20}}, change: func(s *old) { s.List[0].Qty++; s.List[1].Qty++ }},
		"change and move to another list": {lines{{"a", 1, 10}, {"b", 1, 20}}, func(s *old) { s.List, s.Done = s.List[1:], []line{{"a", 0}} },
			lines{{"b", 1, 20}}, lines{{"a", 0, 10}}},
	} {
		t.Run(name, func(t *testing.T) {
			got, refused := turn(t, c.first, c.change)
			equal(t, refused, c.lines == nil && c.done == nil)
			if refused {
				c.lines = c.first
			}
			equal(t, got, listOf[taxedLine]{c.lines, c.done})
		})
	}
}

func TestAmbiguousChangesOfNamelessElements(t *testing.T) {
	type point struct{ X, Y int }
	type spot struct{ X, Y, Z int }
	first := []spot{{5, 6, 1}, {70, 8, 2}}
	for name, c := range map[string]struct {
		list []point
		want []spot // nil: it is refused
	}{
		"change one field":    {[]point{{5, 9}, {70, 8}}, []spot{{5, 9, 1}, {70, 8, 2}}},
		"change and append":   {[]point{{5, 6}, {70, 9}, {2, 2}}, []spot{{5, 6, 1}, {70, 9, 2}, {2, 2, 0}}},
		"pop and push":        {[]point{{70, 8}, {2, 2}}, []spot{{70, 8, 2}, {2, 2, 0}}},
		"change all fields":   {list: []point{{2, 2}, {70, 8}}},
		"change and move one": {list: []point{{70, 8}, {5, 9}}},
	} {
		t.Run(name, func(t *testing.T) {
			got, refused := turn(t, first, func(s *listOf[point]) { s.List = c.list })
			equal(t, refused, c.want == nil)
			if refused {
				c.want = first
			}
			equal(t, got.List, c.want)
		})
	}
}

func TestLazyStateKeepsUnknownFieldsOrRefusesTheTurn(t *testing.T) {
	d, s := stored(t, &listOf[taxedLine]{List: []taxedLine{{"a", 1, 10}, {"b", 1, 20}}}), &listOf[line]{}
	tr := d.open(t, s)
	tr.Lazy = true
	equal(t, tr.Begin(), nil)
	equal(t, tr.NeedsAccept(), true)
	s.List = append(s.List, line{"c", 5})
	equal(t, tr.Accept(), nil)
	s.List[0].Name = "x"
	equal(t, errors.Is(tr.Accept(), ErrAmbiguous), true)
	equal(t, tr.Reject(), nil)
	c, changed, err := tr.Capture(unlimited, false)
	equal(t, err, nil)
	equal(t, changed, true)
	d.apply(c)
	equal(t, read[listOf[taxedLine]](t, d).List, []taxedLine{{"a", 1, 10}, {"b", 1, 20}, {"c", 5, 0}})
	equal(t, tr.Changed(), false)
}

func TestLazyStateChecksOnlyItsOpenParts(t *testing.T) {
	lazy := func(s any) *Tracker {
		tr := new(disk).open(t, s)
		tr.Lazy = true
		equal(t, tr.Begin(), nil)
		return tr
	}
	equal(t, lazy(&listOf[line]{}).NeedsAccept(), false)
	equal(t, lazy(&struct{ ByTime map[float64]int }{}).NeedsAccept(), true)
	tr := lazy(&struct {
		Lines []line
		Inner struct{ Note any }
	}{Lines: make([]line, 1000)})
	equal(t, tr.Accept(), nil)
	equal(t, tr.accepted.parts, []byte{majorArray | 1, itemNull})
}

// TestTurnsKeepUnknownFieldsOrAreRefused applies the same steps to an old build's list and to a model that has all
// fields. Quantities collide often. With distinct names no turn may be refused; with few names, turns have one step.
func TestTurnsKeepUnknownFieldsOrAreRefused(t *testing.T) {
	refusals := 0
	for seed := range 20 * *seeds {
		g, distinct := newGenerator(seed), seed%2 == 0
		fresh := func(tax int) taxedLine {
			g.names++
			if distinct {
				return taxedLine{fmt.Sprint(g.names), 1 + g.IntN(3), tax}
			}
			return taxedLine{pick(g, []string{"a", "b"}), 1 + g.IntN(3), tax}
		}
		var first []taxedLine
		for i := range 4 + g.IntN(4) {
			first = append(first, fresh(i*g.IntN(3)))
		}
		model, steps := slices.Clone(first), 1
		if distinct {
			steps += g.IntN(3)
		}
		added, removed := false, false
		for range steps {
			switch i := g.IntN(len(model)); g.IntN(5) {
			case 0:
				model[i].Qty++
			case 1:
				model, added = append(model, fresh(0)), true
			case 2:
				model, removed = slices.Delete(model, i, i+1), true
			case 3:
				slices.SortStableFunc(model, func(a, b taxedLine) int { return a.Qty - b.Qty })
			case 4:
				model = slices.DeleteFunc(model, func(l taxedLine) bool { return l != model[0] && l.Qty == 3 && !distinct })
			}
		}
		got, refused := turn(t, first, func(s *listOf[line]) {
			s.List = nil
			for _, l := range model {
				s.List = append(s.List, line{l.Name, l.Qty})
			}
		})
		if refused && distinct && !(added && removed) { // a replacement in the same place may look like a new name
			t.Fatalf("seed %d: refused %v after %v", seed, model, first)
		}
		if refused {
			refusals++
			model = first
		}
		if !slices.Equal(got.List, model) {
			t.Fatalf("seed %d: after %v\ngot  %v\nwant %v", seed, first, got.List, model)
		}
	}
	if refusals == 0 || refusals > 2**seeds {
		t.Errorf("%d of %d turns were refused", refusals, 20**seeds)
	}
}
