// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler lets a store run one compaction at a time, which is pebble's default limit. Pebble's own scheduler polls
// ten times a second for a higher limit, and so causes most wake-ups of an idle node.
//
// There is one slot. A compaction takes it in TrySchedule, or gets it from its predecessor in Done. After a refusal,
// pebble does not ask again until Schedule has found nothing to do, so Done must not free the slot before that.
type scheduler struct {
	db   pebble.DBForCompaction // set before any compaction
	dead <-chan struct{}        // once it is closed, no compaction starts: each would fail, and be retried at once

	mu       sync.Mutex // pebble calls TrySchedule with its locks held, so mu is not held during Schedule
	taken    bool
	refused  bool // since the latest offer began
	closed   bool
	offers   int       // calls of Schedule in progress
	returned sync.Cond // one of them has
}

func newScheduler() *scheduler {
	s := &scheduler{}
	s.returned.L = &s.mu
	return s
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister returns when the scheduler no longer calls the store.
func (s *scheduler) Unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for s.offers > 0 {
		s.returned.Wait()
	}
}

func (s *scheduler) stopped() bool {
	select {
	case <-s.dead:
		return true
	default:
		return s.closed
	}
}

// TrySchedule takes the slot if it is free.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken || s.stopped() {
		s.refused = true
		return false, nil
	}
	s.taken = true
	return true, s
}

// Done passes the slot to a waiting compaction, or frees it.
func (s *scheduler) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.stopped() {
		s.refused = false
		if s.offer() {
			return
		}
		if !s.refused {
			break
		}
	}
	s.taken = false
}

// offer reports whether the store has started a compaction in the slot. It releases mu meanwhile.
func (s *scheduler) offer() bool {
	s.offers++
	s.mu.Unlock()
	defer func() { // also if a fatal error of the store exits the goroutine
		s.mu.Lock()
		s.offers--
		s.returned.Broadcast()
	}()
	return s.db.Schedule(s)
}

// The remaining methods are for schedulers that vary the limit, or pace compactions.

func (*scheduler) UpdateGetAllowedWithoutPermission()                {}
func (*scheduler) Started()                                          {}
func (*scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
