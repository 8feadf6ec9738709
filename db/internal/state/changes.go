// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Mark is a point in the history of one replica, from which Changes can continue. It travels as a map.
type Mark struct {
	// Tracker is random, so a mark means nothing to another replica, or after a restart or a snapshot.
	Tracker uint64
	Index   uint64
}

const (
	maxTrackedBytes = 64 << 20 // of all groups
	trackedOverhead = 64       // of a key
)

// trackers remember in memory which keys were written, for the groups that Changes was asked about.
type trackers struct {
	mu     sync.Mutex
	groups map[uint64]*keyTracker
	bytes  int
}

type keyTracker struct {
	id      uint64
	tracked func(key []byte) bool
	// keys has every key that the entries in (floor, last] wrote, with at least the index of its last write.
	// Until the first entry, floor is the highest number.
	keys        map[string]uint64
	floor, last uint64
}

// Changed is the result of Changes.
type Changed struct {
	// Keys has at least the keys that were written or deleted after the given mark, if Complete.
	Keys     [][]byte
	Complete bool
	// Mark is the argument for the next call. That cannot be complete if Unready is set.
	Mark    Mark
	Unready bool
}

// Changes reports what has changed in a group between a mark and a view at the given index, and forgets what is older
// than the mark. The first call starts to track the keys for which tracked returns true. Tracking stops if they take
// too much memory.
func (s *Store) Changes(group uint64, since Mark, at uint64, tracked func(key []byte) bool) (c Changed) {
	all := &s.trackers
	all.mu.Lock()
	defer all.mu.Unlock()
	t := all.groups[group]
	if t == nil {
		if all.groups == nil {
			all.groups = map[uint64]*keyTracker{}
		}
		t = &keyTracker{id: rand.Uint64()>>1 + 1, tracked: tracked, keys: map[string]uint64{}, floor: math.MaxUint64}
		all.groups[group] = t
	}
	c.Mark, c.Unready = Mark{t.id, at}, at < t.floor
	c.Complete = since.Tracker == t.id && t.floor <= since.Index && since.Index <= at && at <= t.last
	if !c.Complete {
		return c
	}
	kept := map[string]uint64{} // a map never shrinks
	for key, index := range t.keys {
		if index > since.Index {
			kept[key], c.Keys = index, append(c.Keys, []byte(key))
		} else {
			all.bytes -= len(key) + trackedOverhead
		}
	}
	t.keys, t.floor = kept, since.Index
	return c
}

// record adds the batch of the entries from first to last. It must precede the commit, after which a view has them.
func (all *trackers) record(group, first, last uint64, b *pebble.Batch) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t := all.groups[group]
	if t == nil {
		return
	}
	t.floor, t.last = min(t.floor, first-1), last
	for r := b.Reader(); ; {
		switch kind, key, _, ok, err := r.Next(); {
		case err == nil && !ok:
			return
		case err == nil && !t.tracked(key):
		case err != nil || kind == pebble.InternalKeyKindRangeDelete || all.bytes > maxTrackedBytes:
			all.stopLocked(group)
			return
		default:
			before := len(t.keys)
			t.keys[string(key)] = last
			all.bytes += (len(t.keys) - before) * (len(key) + trackedOverhead)
		}
	}
}

func (all *trackers) stop(group uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.stopLocked(group)
}

func (all *trackers) stopLocked(group uint64) {
	if t := all.groups[group]; t != nil {
		for key := range t.keys {
			all.bytes -= len(key) + trackedOverhead
		}
		delete(all.groups, group)
	}
}
