// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"math"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
)

// spelled counts how often a key is asked for its text.
type spelled int

var spellings atomic.Int64

func (s spelled) GoString() string {
	spellings.Add(1)
	return strconv.Itoa(int(s))
}

// TestEmptyElementsOfMaps: what is empty in a large map comes back, and each key is looked at a few times only, not
// once for every other.
func TestEmptyElementsOfMaps(t *testing.T) {
	const n = 1000
	path := filepath.Join(t.TempDir(), "table")
	row := map[spelled][]int{}
	for i := range n {
		row[spelled(i)] = []int{}
	}
	if err := saveRow(path, "x", row); err != nil {
		t.Fatal(err)
	}
	got, err := loadRow[string, map[spelled][]int](path)
	if err != nil {
		t.Fatal(err)
	}
	got = copyOfRow(t, got)
	for k, v := range got {
		if v == nil {
			t.Fatalf("the slice of %d is nil", int(k))
		}
	}
	if asked := spellings.Load(); len(got) != n || asked > 4*n {
		t.Errorf("%d of %d elements, whose keys were spelled %d times", len(got), n, asked)
	}
}

// TestEmptyElementOfNaN: no file may end the program that reads it, also if a map has a key that nobody can look up.
func TestEmptyElementOfNaN(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	if err := saveRow(path, "x", copyOfRow(t, map[float64][]int{math.NaN(): {}, 1: {}})); err != nil {
		t.Fatal(err)
	}
	got, err := loadRow[string, map[float64][]int](path)
	if err != nil {
		t.Fatal(err)
	}
	got = copyOfRow(t, got)
	if len(got) != 2 || got[1] == nil {
		t.Error(got)
	}
}

// copyOfRow returns what a table would return for v.
func copyOfRow[V anything](t *testing.T, v V) V {
	t.Helper()
	copies := must[isolation[V]](t)(isolate[string, V]())
	return copies.out(must[V](t)(copies.in(v)))
}
