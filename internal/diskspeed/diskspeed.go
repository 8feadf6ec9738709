// SPDX-License-Identifier: Apache-2.0

package diskspeed

import "time"

// RecoveredSync is the time of a sync below which a slow disk has recovered.
const RecoveredSync = 75 * time.Millisecond

const (
	// A disk is slow when its syncs have taken slowSync for slowAfter.
	slowSync  = 100 * time.Millisecond
	slowAfter = 5 * time.Second

	// A disk must be fast for firstRecovery before the node takes work again. A throttled volume may be fast only while
	// it has little to do, so that time doubles with each relapse within relapseTime.
	firstRecovery = 10 * time.Second
	lastRecovery  = 10 * time.Minute
	relapseTime   = 2 * time.Minute
)

// Judge decides whether the disk is slow. It has no clock and no effects.
type Judge struct {
	slow bool
	// turning is since when the measurements have contradicted slow, or zero.
	turning     time.Time
	recovery    time.Duration
	recoveredAt time.Time
}

// Slow returns the verdict.
func (d *Judge) Slow() bool { return d.slow }

// Observe takes the typical time of a sync. A node that is short of CPU is late to notice that a sync has returned, so
// it allows for its scheduling delay before it calls the disk slow.
func (d *Judge) Observe(now time.Time, typical, delay time.Duration) {
	limit, wait := slowSync+2*delay, slowAfter
	if d.slow {
		limit, wait = RecoveredSync, d.recovery
	}
	switch {
	case (typical >= limit) == d.slow:
		d.turning = time.Time{}
	case d.turning.IsZero():
		d.turning = now
	case now.Sub(d.turning) >= wait:
		d.turn(now)
	}
}

func (d *Judge) turn(now time.Time) {
	d.slow = !d.slow
	d.turning = time.Time{}
	switch {
	case !d.slow:
		d.recoveredAt = now
	case now.Sub(d.recoveredAt) < relapseTime:
		d.recovery = min(2*d.recovery, lastRecovery)
	default:
		d.recovery = firstRecovery
	}
}
