// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/sysmon"
)

const diskSlow sysmon.Kind = "disk is slow"

const (
	// A disk is slow from slowSync on, and has recovered below recoveredSync.
	slowSync      = 100 * time.Millisecond
	recoveredSync = 75 * time.Millisecond
	// slowAfter is how long a disk must be slow before that counts.
	slowAfter = 5 * time.Second
	// A node does not drain with a sync that has hung for hungSync, because it no longer learns where its work goes.
	// Its entities commit through the other nodes meanwhile.
	hungSync = 4 * time.Second
	// farSlower is the factor by which the other disks must be faster for a node to give its work to them.
	farSlower = 5

	// A disk must be fast for firstRecovery before the node takes work again. A throttled volume may be fast only while
	// it has little to do, so that time doubles with each relapse within relapseTime.
	firstRecovery = 10 * time.Second
	lastRecovery  = 10 * time.Minute
	relapseTime   = 2 * time.Minute
)

// diskSpeed decides whether the disk is slow. It has no clock and no effects.
type diskSpeed struct {
	slow bool
	// turning is since when the measurements have contradicted slow, or zero.
	turning     time.Time
	recovery    time.Duration
	recoveredAt time.Time
}

// observe takes the typical time of a sync. A node that is short of CPU is late to notice that a sync has returned, so
// it allows for its scheduling delay before it calls the disk slow.
func (d *diskSpeed) observe(now time.Time, typical, delay time.Duration) {
	limit, wait := slowSync+2*delay, slowAfter
	if d.slow {
		limit, wait = recoveredSync, d.recovery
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

func (d *diskSpeed) turn(now time.Time) {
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

// othersAreFaster reports whether a majority of the nodes, this one included in the count, has far faster disks. Only
// then can every commit avoid the slow ones.
func othersAreFaster(own time.Duration, others []time.Duration, peers int) bool {
	fast := 0
	for _, typical := range others {
		if typical*farSlower <= own {
			fast++
		}
	}
	return fast > (peers+1)/2
}

// diskWatch judges a disk in two ways. The alarm follows its own speed. The drain follows its speed compared with the
// other nodes, because it helps nobody if all disks are slow.
type diskWatch struct{ absolute, relative diskSpeed }

// CheckDiskSpeed measures, and reports whether the node should be drained. Call it once a second.
func (s *Set) CheckDiskSpeed(ctx context.Context) bool {
	w := &s.disk
	typical, last, pending := dbHooks.SyncTime(s.db)
	if max(typical, last) >= recoveredSync {
		dbHooks.ProbeSync(s.db)
	}
	delay := pressure.Of(s.node).Delay()
	w.absolute.observe(time.Now(), max(typical, pending), delay)
	s.slowDisk.Store(w.absolute.slow)

	if pending >= hungSync || typical >= recoveredSync && !s.hasFasterPeers(ctx, typical) {
		typical = 0
	}
	w.relative.observe(time.Now(), typical, delay)
	return w.relative.slow
}

func (s *Set) hasFasterPeers(ctx context.Context, own time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	others, peers := dbHooks.PeerSyncTimes(ctx, s.db)
	return othersAreFaster(own, others, peers)
}

func (s *Set) watchDiskSpeed() {
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		if !s.slowDisk.Load() || s.db.Err() != nil { // a failed disk has its own alarm
			return nil
		}
		typical, _, pending := dbHooks.SyncTime(s.db)
		return []sysmon.Reading{{Kind: diskSlow, On: "database", Over: true,
			Text: fmt.Sprintf("a sync of the database's disk takes %v", max(typical, pending).Round(time.Millisecond)),
			Advice: "Check the IOPS limit and the burst balance of the volume. If most other nodes have fast disks, " +
				"this one drains, and returns to service when its disk has recovered."}}
	})
}
