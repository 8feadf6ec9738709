// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Readers keep what they saw, and the index follows both kinds of removal.
func TestBagIndexFollowsRemovals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var o objects[int]
	var want []int
	for step := range 5000 {
		v := r.IntN(100)
		at := placeOf(o, v)
		if at >= 0 != slices.Contains(want, v) || at >= 0 && o.list[at] != v {
			t.Fatalf("step %d: %d is at %d in %v", step, v, at, want)
		}
		before, earlier := o, slices.Clone(want)
		switch adds := step/500%2 == 0 && r.IntN(4) > 0; {
		case adds && at < 0:
			o, want = with(o, v), append(want, v)
		case adds:
		case at >= 0 && r.IntN(10) > 0:
			o, want = withoutPlace(o, at), slices.DeleteFunc(want, func(w int) bool { return w == v })
		case r.IntN(10) == 0:
			out := func(w int) bool { return w == v || w == v+7 }
			o, _ = without(o, out)
			want = slices.DeleteFunc(want, out)
		}
		if !slices.Equal(o.compact().list, want) || !slices.Equal(before.compact().list, earlier) {
			t.Fatalf("step %d: got %+v, want %v; a reader has %+v", step, o, want, before)
		}
		if o.size() != len(want) || len(o.list) > 2*len(want) || len(want) == 0 && o.index != nil {
			t.Fatalf("step %d: got %+v for %d values", step, o, len(want))
		}
	}
}

func TestRemovalsFromABagCopyFewValues(t *testing.T) {
	const values = 10_000
	var o objects[int]
	for v := range values {
		o = with(o, v)
	}
	copied := 0
	for v := range values {
		before := len(o.list)
		o = withoutPlace(o, placeOf(o, v))
		if len(o.list) != before {
			copied += len(o.list)
		}
	}
	if o.size() != 0 || copied > 2*values {
		t.Errorf("%d values are left, and %d were copied", o.size(), copied)
	}
}
