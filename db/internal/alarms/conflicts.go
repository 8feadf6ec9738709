// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/alarmhook"
)

// conflicting is the alarm about transactions that others overtake until their time is over.
const conflicting = "transactions conflict"

// It is set by so many in a row, and cleared by a pause of conflictGap.
const (
	manyConflicts = 5
	conflictGap   = 15 * time.Second // more than a transaction tries by default
)

// Conflicts follows a series of conflicts.
type Conflicts struct {
	before, count uint64    // of all conflicts: before the series, and now
	last          time.Time // when count has risen
}

// Readings takes the number of updates that have failed with a conflict so far.
func (w *Conflicts) Readings(now time.Time, count uint64) []alarmhook.Reading {
	if now.Sub(w.last) >= conflictGap {
		w.before = w.count
	}
	if count > w.count {
		w.count, w.last = count, now
	}
	if count-w.before < manyConflicts {
		return nil
	}
	return []alarmhook.Reading{{Kind: conflicting, Over: true,
		Text:   fmt.Sprintf("%d transactions have failed because of write conflicts", count-w.before),
		Advice: "Many transactions write the same rows. Read fewer rows in each, or use db.Add for counters."}}
}
