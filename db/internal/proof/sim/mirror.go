// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// memTableBytes is that of the stores. Pebble treats a batch of half that size differently.
const memTableBytes = 4 << 20

// hasLargeCommits selects the seeds in which some entries make such a batch.
func (s *Sim) hasLargeCommits() bool { return s.o.Seed%16 == 7 }

var ballast = make([]byte, memTableBytes/2)

// inflate makes the batch of some entries large, and leaves the state as it is.
func inflate(group, index uint64, w *pebble.Batch) error {
	if index%64 != 0 {
		return nil
	}
	key := rowKey(group, 'b', 0)
	return errors.Join(w.Set(key, ballast, nil), w.Delete(key, nil))
}

// mirror follows the digests of a store's groups as a state.Watcher, the way package db follows the rows for dirty
// reads and subscribers.
type mirror struct {
	s       *Sim
	digests map[uint64]int64 // of the groups that were written since they were last replaced
}

// Applied implements state.Watcher.
func (m mirror) Applied(group uint64, writes batchrepr.Reader) {
	digestKey := m.s.digestKey(group)
	for {
		_, key, value, ok, _ := writes.Next() // an error leaves the mirror behind, which is found
		if !ok {
			return
		}
		if bytes.Equal(key, digestKey) {
			m.digests[group] = int64(binary.BigEndian.Uint64(value))
		}
	}
}

// Replaced implements state.Watcher.
func (m mirror) Replaced(group uint64) { delete(m.digests, group) }

// checkMirror compares the mirror with the digest that the store has.
func (n *node) checkMirror(group uint64, stored int64) {
	if seen, ok := n.mirror.digests[group]; ok && seen != stored && !n.excused() {
		n.s.violate("node %d: the readers of group %d have missed a commit", n.id, group)
	}
}
