// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
)

// fakeCompactor is a store whose Schedule is a function.
type fakeCompactor struct {
	pebble.DBForCompaction
	schedule func() bool
}

func (f fakeCompactor) Schedule(pebble.CompactionGrantHandle) bool { return f.schedule() }

// busyScheduler returns a scheduler whose slot is taken.
func busyScheduler(t *testing.T, schedule func() bool) *scheduler {
	s := newScheduler()
	s.Register(1, fakeCompactor{schedule: schedule})
	expectGrant(t, s, true)
	return s
}

func expectGrant(t *testing.T, s *scheduler, want bool) {
	t.Helper()
	if got, _ := s.TrySchedule(); got != want {
		t.Fatalf("TrySchedule returned %v", got)
	}
}

func TestSchedulerPassesItsSlotOn(t *testing.T) {
	waiting := 2
	s := busyScheduler(t, func() bool {
		waiting--
		return waiting >= 0
	})
	for range 3 {
		expectGrant(t, s, false)
		s.Done()
	}
	expectGrant(t, s, true)
}

// Pebble would never ask again, and writes would stall for good.
func TestSchedulerSeesRefusalDuringOffer(t *testing.T) {
	var s *scheduler
	offers := 0
	s = busyScheduler(t, func() bool {
		offers++
		if offers == 1 {
			expectGrant(t, s, false)
		}
		return offers == 2
	})
	s.Done()
	if offers != 2 {
		t.Errorf("%d offers, want 2", offers)
	}
	expectGrant(t, s, false)
}

func TestUnregisterWaitsForOffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accept, unregistered := make(chan bool), false
		s := busyScheduler(t, func() bool { return <-accept })
		go s.Done()
		synctest.Wait()
		go func() {
			s.Unregister()
			unregistered = true
		}()
		synctest.Wait()
		if unregistered {
			t.Error("Unregister returned during Schedule")
		}
		accept <- true
		synctest.Wait()
		s.Done() // another offer would block
		expectGrant(t, s, false)
	})
}

// In a bubble, a lost grant is a deadlock.
func TestConcurrentCompactionsAllFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPurgeStore(t, false)
		var writers sync.WaitGroup
		for prefix := range byte(4) {
			writers.Go(func() {
				for range 20 {
					if err := s.db.Set(incompressible(prefix, 8), nil, pebble.NoSync); err != nil {
						t.Error(err)
					}
					if err := s.db.Compact(t.Context(), []byte{prefix}, []byte{prefix + 1}, false); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
	})
}
