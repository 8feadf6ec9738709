// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// When memory is short, as Go's own limit has it, entities fall asleep: those first that nobody has called for
// longest.
func TestEntitiesSleepWhenMemoryIsShort(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(3))
	stay := place.Entities("stay", newCart, place.Unsaved(), place.Shards(3)) // nothing is saved: they would lose what they have
	withShop(t, 3, func(s *shop) {
		const many = 90 // megabytes
		for i := range many {
			s.add("n0@sim", carts, fmt.Sprint("large-", i), 1)
			pass(100 * time.Millisecond)
		}
		s.add("n0@sim", stay, "a", 1)
		pass(5 * time.Second)
		if n := awake(s, "cart"); n != many {
			t.Fatalf("%d are awake", n)
		}
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		limit := debug.SetMemoryLimit(int64(m.HeapAlloc) + int64(m.Sys-m.HeapSys) + 8<<20)
		defer debug.SetMemoryLimit(limit)
		for range 5 {
			runtime.GC()
			pass(2 * time.Second)
		}
		debug.SetMemoryLimit(limit)
		if n := awake(s, "cart"); n < many/10 || n > many*9/10 {
			t.Errorf("%d of %d are awake", n, many)
		}
		if n := awake(s, "stay"); n != 1 {
			t.Error("one without a saved state sleeps")
		}
		for i, want := range map[int]string{0: "it sleeps", many - 1: "it is awake"} {
			if e, err := ops.PlaceAt("n1@sim").Entity(s.ctx("n1@sim"), "cart", fmt.Sprint("large-", i)); err != nil || e.State != want {
				t.Errorf("%d: %+v, %v", i, e, err)
			}
		}
		if f := s.add("n0@sim", carts, "large-0", 1); f.Items != 2 {
			t.Errorf("%+v", f)
		}
	}, carts, stay)
}
