// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

// conflicting is the alarm about transactions that others overtake until their time is over.
const conflicting sysmon.Kind = "transactions conflict"

// It is set by so many in a row, and cleared by a pause of conflictGap.
const (
	manyConflicts = 5
	conflictGap   = 15 * time.Second // more than a transaction tries by default
)

// watchConflicts has that alarm set while the service runs.
func (s *Set) watchConflicts() {
	d, w := s.db, conflictWatch{}
	s.monitor.AddSource(func(now time.Time) []sysmon.Reading { return w.readings(now, dbHooks.UpdateConflicts(d)) })
}

// conflictWatch follows a series of conflicts.
type conflictWatch struct {
	before, count uint64    // of all conflicts: before the series, and now
	last          time.Time // when count has risen
}

func (w *conflictWatch) readings(now time.Time, count uint64) []sysmon.Reading {
	if now.Sub(w.last) >= conflictGap {
		w.before = w.count
	}
	if count > w.count {
		w.count, w.last = count, now
	}
	if count-w.before < manyConflicts {
		return nil
	}
	return []sysmon.Reading{{Kind: conflicting, On: "database", Over: true,
		Text:   fmt.Sprintf("%d transactions have failed because of write conflicts", count-w.before),
		Advice: "Many transactions write the same rows. Read fewer rows in each, or use db.Add for counters."}}
}
