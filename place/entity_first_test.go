// SPDX-License-Identifier: Apache-2.0

package place

import (
	"strconv"
	"testing"
)

// With one slot for each hash, about 15 pairs of these keys would evict each other. Nine of them share a set with a
// probability below 1e-7.
func TestRecentKeysSurviveCollisions(t *testing.T) {
	const keys = 1000
	kind := &entityKind{d: &declaration{name: "cart"}}
	for _, earlier := range []int{0, 1 << 20} { // an empty table, and a full one
		var recent recentKeys
		for key := range earlier {
			recent.add(kind, "earlier "+strconv.Itoa(key))
		}
		countNew := func() (n int) {
			for key := range keys {
				if recent.add(kind, strconv.Itoa(key)) {
					n++
				}
			}
			return n
		}
		if n := countNew(); n < keys-1 { // one tag may equal that of an earlier key
			t.Errorf("after %d other keys: %d of %d keys are new at their first call", earlier, n, keys)
		}
		for range min(earlier, 100) { // in a full set, a key may evict another one of these
			countNew()
		}
		if n := countNew(); n != 0 {
			t.Errorf("after %d other keys: %d keys are still new", earlier, n)
		}
	}
}
