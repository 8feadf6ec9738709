// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The index of a key's values outlives removals, until it has become mostly empty.
func TestBagIndexFollowsRemovals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var o objects[int]
	var want []int
	for step := range 5000 {
		v := r.IntN(100)
		if contains(o, v) != slices.Contains(want, v) || placeOf(o, v) != slices.Index(want, v) {
			t.Fatalf("step %d: %d is at %d in %v", step, v, placeOf(o, v), want)
		}
		if step/500%2 == 0 && r.IntN(4) > 0 {
			if !contains(o, v) {
				o, want = with(o, v), append(want, v)
			}
			continue
		}
		out := func(w int) bool { return w == v || w == v+7 }
		before, earlier := o, slices.Clone(want)
		o, _ = without(o, out)
		want = slices.DeleteFunc(want, out)
		if !slices.Equal(o.list, want) || !slices.Equal(before.list, earlier) {
			t.Fatalf("step %d: got %v, want %v; a reader has %v", step, o.list, want, before.list)
		}
		if len(want) == 0 && o.index != nil {
			t.Fatalf("step %d: an empty list has an index", step)
		}
	}
}
