// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"maps"
	"testing"
)

type shelves struct {
	A, B tableOf[int, string]
	N    int
}

// TestTablesMatchMaps runs random turns on tables and on maps, with commits too small for all changes, rollbacks,
// restarts, and builds that lack a table or have a plain map in its place.
func TestTablesMatchMaps(t *testing.T) {
	for seed := range *seeds {
		g, d, s := newGenerator(seed), &disk{}, &shelves{}
		s.A.set(0, "constructor")
		tr, model := d.open(t, s), [2]map[int]string{{0: "constructor"}, {}}
		small := limited(170)
		for turn := range 30 {
			before := [2]map[int]string{maps.Clone(model[0]), maps.Clone(model[1])}
			tables := [2]*tableOf[int, string]{&s.A, &s.B}
			for range g.IntN(8) {
				switch i, key, op := g.IntN(2), g.IntN(12), g.IntN(30); {
				case op == 0:
					*tables[i], model[i] = tableOf[int, string]{}, map[int]string{}
				case op == 1:
					s.A, s.B = s.B, s.A
					model[0], model[1] = model[1], model[0]
				case op < 10:
					Delete(tables[i].t, key)
					delete(model[i], key)
				default:
					model[i][key] = pick(g, []string{"", "x", "y"})
					tables[i].set(key, model[i][key])
				}
			}
			if g.IntN(20) == 0 {
				s.A, model[0] = s.B, maps.Clone(model[1])
			}
			if g.IntN(4) == 0 {
				if err := tr.RollBack(); err != nil {
					t.Fatal(err)
				}
				model = before
			}
			if same := maps.Equal(model[0], before[0]) && maps.Equal(model[1], before[1]); !same && !tr.Changed() {
				t.Fatalf("seed %d: turn %d: the change was not noticed", seed, turn)
			}
			c, _, err := tr.Capture(small, true)
			if errors.Is(err, ErrTooLarge) {
				model, err = before, tr.RollBack()
				c = d.save(t, tr, unlimited)
			}
			d.apply(c)
			if err != nil {
				t.Fatal(err)
			}
			switch g.IntN(8) {
			case 0:
				d.save(t, d.open(t, &struct{ N int }{}), small)
				fallthrough
			case 1:
				s = &shelves{}
				tr = d.open(t, s)
			case 2:
				d.save(t, d.open(t, &struct{ A map[int]string }{}), small)
				s = &shelves{}
				tr = d.open(t, s)
			}
			loaded := read[shelves](t, d)
			for i, got := range []map[int]string{s.A.all(), s.B.all(), loaded.A.all(), loaded.B.all()} {
				if !maps.Equal(got, model[i%2]) {
					t.Fatalf("seed %d: turn %d: view %d is %v, want %v", seed, turn, i, got, model[i%2])
				}
			}
		}
	}
}

func TestCaptureHasOnlyChangedRows(t *testing.T) {
	d, s := &disk{}, &shelves{}
	tr := d.open(t, s)
	for i := range 1000 {
		s.A.set(i, "x")
	}
	d.save(t, tr, unlimited)
	s.A.set(1, "y")
	s.A.set(2, "x")
	if c := d.save(t, tr, unlimited); len(c.Rows) != 1 || len(c.Data) > 64 {
		t.Errorf("%d rows, and a state of %d bytes", len(c.Rows), len(c.Data))
	}
	for i := range 200 {
		s.A.set(i, "too much for one commit")
	}
	if _, _, err := tr.Capture(limited(1000), false); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
	for i := range 250 {
		s.A.set(i, "enough for a new copy")
	}
	if c := d.save(t, tr, limited(1000)); len(c.Rows) != 1000 || len(d.rows) != 1000 {
		t.Errorf("%d rows were written, and %d are stored", len(c.Rows), len(d.rows))
	}
	d.save(t, d.open(t, &struct{ N int }{}, "A"), unlimited)
	if len(d.rows) != 0 {
		t.Errorf("a dropped table has %d rows", len(d.rows))
	}
}

func TestElementsKeepUnknownFields(t *testing.T) {
	first := &cart[taxedLine]{}
	first.Table.set("changed", taxedLine{"a", 1, 10})
	first.Table.set("replaced", taxedLine{"b", 2, 20})
	d, s := stored(t, first), &cart[line]{}
	tr := d.open(t, s)
	s.Table.set("changed", line{"a", 1})
	if _, changed, err := tr.Capture(unlimited, false); changed || err != nil {
		t.Errorf("setting an equal element: %v, %v", changed, err)
	}
	s.Table.set("changed", line{"a", 5})
	Delete(s.Table.t, "replaced")
	s.Table.set("replaced", line{"c", 3})
	d.save(t, tr, unlimited)
	got := read[cart[taxedLine]](t, d)
	equal(t, got.Table.all(), map[string]taxedLine{"changed": {"a", 5, 10}, "replaced": {"c", 3, 0}})
}
