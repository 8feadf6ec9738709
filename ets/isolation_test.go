// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"errors"
	"testing"
)

type loose struct {
	tags []string
	next *loose
}

// TestRowsAreIsolated: whatever comes in or goes out of a table, by every way there is, is nobody else's.
func TestRowsAreIsolated(t *testing.T) {
	n := startNode(t)
	s := must[*OrderedSet[int, bill]](t)(NewOrderedSet[int, bill](n, ""))
	in := bill{Lines: []string{"a"}, Either: loose{next: &loose{tags: []string{"b"}}}}
	if err := s.Insert(1, in); err != nil {
		t.Fatal(err)
	}
	snap := must[*OrderedSnapshot[int, bill]](t)(s.Snapshot())
	spoil := func(v bill) {
		t.Helper()
		next := v.Either.(loose).next
		if v.Lines[0] != "a" || next.tags[0] != "b" {
			t.Fatal("the row was changed:", v.Lines, next.tags)
		}
		v.Lines[0], next.tags[0] = "x", "x"
	}
	spoil(in)
	one, _ := s.Lookup(1)
	spoil(one)
	for _, v := range s.All() {
		spoil(v)
	}
	for _, v := range s.Range(From(0)) {
		spoil(v)
	}
	for _, v := range s.Backward(From(0)) {
		spoil(v)
	}
	for _, v := range s.SelectRange(From(0), func(int, bill) bool { return true }) {
		spoil(v)
	}
	_, v, _ := s.First()
	spoil(v)
	for _, v := range snap.All() {
		spoil(v)
	}
	for _, v := range snap.Range(From(0)) {
		spoil(v)
	}
	v, _ = snap.Lookup(1)
	spoil(v)
	got, kept, err := s.Compute(1, func(v bill, _ bool) (bill, bool) { return v, true })
	if !kept || err != nil {
		t.Fatal(kept, err)
	}
	spoil(got)
	if ok, err := s.InsertNew(2, v); !ok || err != nil {
		t.Fatal(ok, err)
	}
	taken, _, _ := s.Take(1)
	spoil(taken)
	v, _ = snap.Lookup(1)
	spoil(v)

	d := must[*DuplicateBag[int, *loose]](t)(NewDuplicateBag[int, *loose](n, ""))
	list := []string{"a"}
	_ = d.Insert(1, &loose{tags: list})
	list[0] = "x"
	for range 2 {
		got := d.Lookup(1)[0].tags
		if got[0] != "a" {
			t.Error("a bag's value was changed")
		}
		got[0] = "x"
	}
}

func TestRefusedTypes(t *testing.T) {
	n := startNode(t)
	if _, err := isolate[*int, int](); err == nil {
		t.Error("a key that can be changed")
	}
	if _, err := NewSet[int, chan int](n, ""); err == nil {
		t.Error("a value that cannot be copied")
	}
	s := must[*Set[int, bill]](t)(NewSet[int, bill](n, ""))
	if err := s.Insert(1, bill{Either: make(chan int)}); err == nil || s.Has(1) {
		t.Error("a value that cannot be copied, in an interface:", err)
	}
}

// TestCheckedFindsAChangedRow: in debug mode a write to a shared value comes to light at the next read, by whatever way.
func TestCheckedFindsAChangedRow(t *testing.T) {
	for name, read := range map[string]func(*OrderedSet[int, deep]){
		"lookup": func(s *OrderedSet[int, deep]) { s.Lookup(1) },
		"all": func(s *OrderedSet[int, deep]) {
			for range s.All() {
			}
		},
		"range": func(s *OrderedSet[int, deep]) { s.First() },
	} {
		t.Run(name, func(t *testing.T) {
			var found []Violation
			s := must[*OrderedSet[int, deep]](t)(NewOrderedSet[int, deep](startNode(t), "t", Checked(func(v Violation) { found = append(found, v) })))
			v := deep{list: []int{1, 2}}
			_ = s.Insert(1, v)
			_ = s.Insert(2, deep{list: []int{1, 2}})
			if read(s); len(found) != 0 {
				t.Fatal("nothing changed:", found)
			}
			v.list[1] = 3
			if read(s); len(found) != 1 || found[0].Key != "1" || found[0].Table != "t" {
				t.Error(found)
			}
			_ = s.Insert(1, v)
			if read(s); len(found) != 1 {
				t.Error("it is another row now:", found)
			}
		})
	}
}

func TestCheckedPanicsByDefault(t *testing.T) {
	s := must[*Set[int, deep]](t)(NewSet[int, deep](startNode(t), "t", Checked(nil)))
	v := deep{list: []int{1}}
	_ = s.Insert(1, v)
	v.list[0] = 2
	defer func() {
		err, _ := recover().(error)
		if got := (Violation{}); !errors.As(err, &got) {
			t.Error(err)
		}
		audit(t, s.core)
	}()
	s.Lookup(1)
}

// deep says that it does not change, and has what can: pointers, maps, interfaces, a cycle.
type deep struct {
	list  []int
	next  *deep
	names map[string]*int
	other any
	f     float64
	ok    bool
}

func (deep) Immutable() {}

// TestCheckedLooksEverywhere: behind whatever a value holds.
func TestCheckedLooksEverywhere(t *testing.T) {
	one := 1
	for name, change := range map[string]func(*deep){
		"nothing":        nil,
		"pointer":        func(d *deep) { d.next.f = 2 },
		"map entry":      func(d *deep) { *d.names["a"] = 2 },
		"new map entry":  func(d *deep) { d.names["b"] = nil },
		"interface":      func(d *deep) { d.other.([]uint16)[0] = 2 },
		"cut the circle": func(d *deep) { d.next.next = nil },
		"bool":           func(d *deep) { d.next.ok = true },
	} {
		found := 0
		s := newSet[int, deep](t, Checked(func(Violation) { found++ }))
		v := deep{next: &deep{f: 1}, names: map[string]*int{"a": &one, "c": nil}, other: []uint16{1}}
		v.next.next = v.next // round
		one = 1
		_ = s.Insert(1, v)
		s.Lookup(1)
		if found != 0 {
			t.Errorf("%s: found before it was done", name)
		}
		if change != nil {
			change(&v)
		}
		if s.Lookup(1); (found != 0) != (change != nil) {
			t.Errorf("%s: found %d", name, found)
		}
	}
}
