// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/sysmon"
)

const diskSlow sysmon.Kind = "disk is slow"

const (
	// A disk is slow from slowSync on, and has recovered below half of that.
	slowSync = 100 * time.Millisecond
	// slowAfter is how long a disk must be slow before that counts.
	slowAfter = 5 * time.Second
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
// it allows for that.
func (d *diskSpeed) observe(now time.Time, typical time.Duration, shortOfCPU bool) {
	limit, wait := slowSync, slowAfter
	if d.slow {
		limit, wait = slowSync/2, d.recovery
	}
	if shortOfCPU {
		limit += pressure.MaxDelay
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

// checkDiskSpeed measures, and reports whether the disk is slow. Call it once a second.
func (s *Service) checkDiskSpeed(d *diskSpeed) bool {
	typical, last := dbHooks.SyncTime(s.DB)
	if max(typical, last) >= slowSync/2 {
		dbHooks.ProbeSync(s.DB)
	}
	d.observe(time.Now(), typical, pressure.Of(s.Node).High())
	s.slowDisk.Store(d.slow)
	return d.slow
}

func (s *Service) hasFasterPeers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	own, _ := dbHooks.SyncTime(s.DB)
	others, peers := dbHooks.PeerSyncTimes(ctx, s.DB)
	return own >= slowSync && othersAreFaster(own, others, peers)
}

func (s *Service) watchDiskSpeed(m *sysmon.Monitor) {
	m.AddSource(func(time.Time) []sysmon.Reading {
		if !s.slowDisk.Load() || s.DB.Err() != nil { // a failed disk has its own alarm
			return nil
		}
		typical, _ := dbHooks.SyncTime(s.DB)
		return []sysmon.Reading{{Kind: diskSlow, On: "database", Over: true,
			Text: fmt.Sprintf("a sync of the database's disk takes %v", typical.Round(time.Millisecond)),
			Advice: "Check the IOPS limit and the burst balance of the volume. If most other nodes have fast disks, " +
				"this one drains, and returns to service when its disk has recovered."}}
	})
}
