// SPDX-License-Identifier: Apache-2.0

package extsort

import (
	"cmp"
	"math/rand/v2"
	"testing"
)

func TestSorter(t *testing.T) {
	const n = 100
	for _, memory := range []int{1, 7, n, n + 1} {
		s := Sorter[int]{Compare: cmp.Compare[int], Memory: memory}
		defer s.Close()
		for _, v := range rand.Perm(n) {
			if err := s.Add(v/2, 1); err != nil || len(s.pending) >= memory {
				t.Fatalf("memory %d: holds %d values: %v", memory, len(s.pending), err)
			}
		}
		i := 0
		for v, err := range s.All() {
			if v != i/2 || err != nil {
				t.Fatalf("memory %d: value %d is %d: %v", memory, i, v, err)
			}
			i++
		}
		if i != n {
			t.Errorf("memory %d: got %d values", memory, i)
		}
	}
}
