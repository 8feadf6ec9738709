// SPDX-License-Identifier: Apache-2.0

package db

import (
	"time"

	"github.com/banyan-go/banyan/internal/wallclock"
)

// An upgrade cannot be undone, so a wall clock that is ahead must not end the day in which a rollback is possible.

// clockCheckTime is how long package place may take to start, and to compare the node's clock with the others.
const clockCheckTime = time.Minute

func (m *member) nextVersion(r versionRow, reads []int) versionRow {
	return r.byClock(reads, wallclock.Of(m.node), time.Since(m.began) >= clockCheckTime)
}

// byClock is after, except that the day ends only on a clock that is trusted and checked.
func (r versionRow) byClock(reads []int, clock *wallclock.Clock, trusted bool) versionRow {
	next, end := r.after(reads, clock.Now()), time.Unix(r.Since, 0).Add(upgradeAfter)
	if next.Now > r.Now && !(trusted && clock.Expired(end.UnixMicro(), upgradeAfter)) {
		return r
	}
	return next
}
