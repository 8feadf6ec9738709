// SPDX-License-Identifier: Apache-2.0

package readmostly

import (
	"sync"
	"testing"
)

func TestReadsSeeWrites(t *testing.T) {
	var m Map[[2]int, int]
	var wg sync.WaitGroup
	for writer := range 4 {
		wg.Go(func() {
			for i := range 50 {
				key := [2]int{writer, i}
				if _, ok := m.Load(key); ok {
					t.Errorf("%v is there before it is stored", key)
				}
				m.Store(key, i)
				for j := range 300 { // enough to publish it
					old := j % (i + 1)
					if v, ok := m.Load([2]int{writer, old}); !ok || v != old {
						t.Errorf("entry %d is %d, %v", old, v, ok)
					}
				}
			}
		})
	}
	wg.Wait()
	if m.published.Load() == nil {
		t.Error("readers still take the lock")
	}
}

func TestFillingMakesNoCopies(t *testing.T) {
	const entries = 5000
	allocs := testing.AllocsPerRun(1, func() {
		var m Map[int, int]
		for i := range entries {
			m.Load(i)
			m.Store(i, i)
		}
	})
	if allocs > entries/10 {
		t.Errorf("%v allocations for %d entries", allocs, entries)
	}
}
