// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"encoding/gob"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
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
	const path = "testdata/empties-2.ets" // a map of n empty slices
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
	const path = "testdata/nan-2.ets" // map[float64][]int{NaN: {}, 1: {}}
	got, err := loadRow[string, map[float64][]int](path)
	if err != nil {
		t.Fatal(err)
	}
	got = copyOfRow(t, got)
	if len(got) != 2 || got[1] == nil {
		t.Error(got)
	}
}

type (
	relic struct {
		Note   string
		cache  int
		At     time.Time
		From   netip.Addr
		Own    quantity
		Either anything
	}
	gobOnly struct{ N int }
)

// A file of 116a1a9d opens even if Save now refuses its types.
func TestGobFileOfRefusedType(t *testing.T) {
	gob.RegisterName("gobOnly", gobOnly{})
	var got relic
	i := &info{kind: kindSet, types: typesOf[int, relic](), node: startNode(t)}
	err := load("testdata/relic-2.ets", i, func(r *fileRow[int, relic]) error { got = r.value; return nil })
	if want := (relic{"note", 0, time.Unix(5, 0).UTC(), netip.IPv6Loopback(), quantity{3}, gobOnly{4}}); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
	wantError(t, saveRow(filepath.Join(t.TempDir(), "f"), 1, got), "cache", `place:"-"`)
	wantSaveRefused(t, 1, got.Either, "banyan.RegisterType[ets.gobOnly]")
}

// copyOfRow returns what a table would return for v.
func copyOfRow[V anything](t *testing.T, v V) V {
	t.Helper()
	copies := must[isolation[V]](t)(isolate[string, V]())
	return copies.out(must[V](t)(copies.in(v)))
}
