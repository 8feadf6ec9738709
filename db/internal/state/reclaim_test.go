// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var firstPage = Scan{Spans: rows{}.Spans(group), Rows: 10}

// leaveTombstones deletes enough keys to make firstPage wasteful, and reports that scan.
func leaveTombstones(t *testing.T, s *Store) {
	t.Helper()
	b := s.db.NewBatch()
	defer b.Close()
	var err error
	for i := range 2 * minSkipped {
		err = errors.Join(err, b.Delete(rowKey(group, fmt.Sprint(i)), nil))
	}
	if err := errors.Join(err, s.commit(b)); err != nil {
		t.Fatal(err)
	}
	s.Reclaim(firstPage)
}

func withReclaimer(t *testing.T, test func(*testing.T, *Store)) {
	synctest.Test(t, func(t *testing.T) {
		s := openState(t, vfs.NewMem())
		test(t, s)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestReclaimWaitsForSnapshotsAndExits(t *testing.T) {
	withReclaimer(t, func(t *testing.T, s *Store) {
		flushes := s.db.Metrics().Flush.Count
		view := s.View()
		leaveTombstones(t, s)
		time.Sleep(minReclaimPause + time.Second) //lint:sleep virtual time
		if s.db.Metrics().Flush.Count != flushes {
			t.Error("it has flushed although a snapshot keeps the tombstones")
		}
		_ = view.Close()        // it never fails
		time.Sleep(time.Minute) //lint:sleep virtual time
		synctest.Wait()
		if left := firstPage.repeat(s.db); left != nil {
			t.Errorf("the scan still crosses %v", left)
		}
		if s.reclaimer.done != nil {
			t.Error("the goroutine is still running")
		}
	})
}

// The store is closed with a report pending.
func TestReclaimBacksOff(t *testing.T) {
	withReclaimer(t, func(t *testing.T, s *Store) {
		flushes := s.db.Metrics().Flush.Count
		for range 60 {
			leaveTombstones(t, s)
			time.Sleep(1001 * time.Millisecond) //lint:sleep virtual time
		}
		// Four rounds, and what pebble flushes on its own.
		if n := s.db.Metrics().Flush.Count - flushes; n < 4 || n > 8 {
			t.Errorf("%d flushes in a minute", n)
		}
	})
}

func TestReclaimIsOffInSimulations(t *testing.T) {
	withReclaimer(t, func(t *testing.T, s *Store) {
		s.manual = true
		leaveTombstones(t, s)
		if s.reclaimer.done != nil {
			t.Error("the goroutine has started")
		}
	})
}
