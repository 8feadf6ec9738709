// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
)

func watchedRoster() (*broker, *roster) {
	b := &broker{rosters: map[key]*roster{}}
	r := b.rosterOf(key{})
	r.watchers++
	return b, r
}

func TestRosterModel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	b, r := watchedRoster()
	var members []member
	snapshots := map[*view][]member{}
	for step := range 2000 {
		joins := []int{8, 1}[step/200%2]
		if len(members) == 0 || random.IntN(10) < joins {
			m := member{entry: &entry{}, node: "a@h"}
			b.addMember(m.node, m.entry)
			members = append(members, m)
		} else {
			i := random.IntN(len(members))
			b.removeMember(members[i].entry)
			members = slices.Delete(members, i, i+1)
		}
		if len(r.log.joined) > len(members)*5/4 {
			t.Fatalf("step %d: %d entries are kept for %d members", step, len(r.log.joined), len(members))
		}
		v, _ := b.current(key{}, r)
		snapshots[v] = slices.Clone(members)
	}
	same := func(a, b member) bool { return a.entry == b.entry && a.node == b.node }
	// Read them last, to show that later changes do not reach them.
	for v, want := range snapshots {
		if got := v.log.present(); v.log.len() != len(want) || !slices.EqualFunc(got, want, same) {
			t.Fatalf("got %v with length %d, want %v", got, v.log.len(), want)
		}
	}
}

func TestRosterGrowth(t *testing.T) {
	allocated := func(n int) uint64 {
		b, r := watchedRoster()
		entries := make([]entry, n)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range entries {
			b.addMember("a@h", &entries[i])
			b.current(key{}, r)
		}
		for i := range entries {
			b.removeMember(&entries[i])
			b.current(key{}, r)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	small := allocated(1000)
	large := allocated(10_000)
	if large > 25*small {
		t.Errorf("watched changes allocate %d bytes at N, %d at 10 N", small, large)
	}
}
