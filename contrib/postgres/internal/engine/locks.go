// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/banyan-go/banyan/internal/external"
)

// A commit on PostgreSQL takes an advisory lock for each slot that it touches: shared to check, exclusive to write. It
// also shares a lock on each table, which is exclusive for ranges over all slots. Locks are taken in order, so commits
// cannot deadlock. The nodes of a service hold different shards, so their commits do not wait for each other.

// maxSlotLocks is from how many slots on a commit locks the table instead. The server's lock table is bounded.
const maxSlotLocks = 512

type lock struct {
	id        int64
	exclusive bool
}

type tableLocks struct {
	whole bool
	slots map[uint16]bool // whether exclusive
}

func locksOf(prefix string, c *external.Commit) (list []lock) {
	tables := map[uint32]*tableLocks{}
	add := func(table uint32, slot uint16, write, spread bool) {
		t := tables[table]
		if t == nil {
			t = &tableLocks{slots: map[uint16]bool{}}
			tables[table] = t
		}
		t.slots[slot], t.whole = t.slots[slot] || write, t.whole || spread
	}
	for _, r := range c.Reads {
		add(r.Table, r.Slot, false, false)
	}
	for _, r := range c.Counts {
		add(r.Table, r.Slot, false, r.Spread)
	}
	for _, r := range c.Clears {
		add(r.Table, r.Slot, true, r.Spread)
	}
	for _, k := range c.Deletes {
		add(k.Table, k.Slot, true, false)
	}
	for _, p := range c.Puts {
		add(p.Table, p.Slot, true, false)
	}
	base, modes := lockBase(prefix), map[int64]bool{}
	for table, t := range tables {
		id, whole := base^int64(table)<<17, t.whole || len(t.slots) > maxSlotLocks
		modes[id^1<<16] = whole
		if !whole {
			for slot, write := range t.slots {
				modes[id^int64(slot)] = write
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(modes)) {
		list = append(list, lock{id, modes[id]})
	}
	return list
}

// lockBase keeps the locks of a service apart from those of other programs. It is itself the lock of migrations. All
// builds must compute the same ids.
func lockBase(prefix string) int64 {
	h := fnv.New64a()
	h.Write([]byte(prefix))
	return int64(binary.BigEndian.Uint64(h.Sum(nil)) >> 1)
}
