// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/diskspeed"
	"github.com/banyan-go/banyan/internal/pressure"
)

const (
	// A node does not drain with a sync that has hung for hungSync, because it no longer learns where its work goes.
	// Its entities commit through the other nodes meanwhile.
	hungSync = 4 * time.Second
	// farSlower is the factor by which the other disks must be faster for a node to give its work to them.
	farSlower = 5
)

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

// CheckDiskSpeed measures, and reports whether the node should be drained. Call it once a second. Unlike the database's
// alarm, it compares the disk with those of the other nodes, because a drain helps nobody if all disks are slow.
func (s *Set) CheckDiskSpeed(ctx context.Context) bool {
	typical, pending := dbHooks.SyncTime(s.db)
	if pending >= hungSync || typical >= diskspeed.RecoveredSync && !s.hasFasterPeers(ctx, typical) {
		typical = 0
	}
	s.disk.Observe(time.Now(), typical, pressure.Of(s.node).Delay())
	return s.disk.Slow()
}

func (s *Set) hasFasterPeers(ctx context.Context, own time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	others, peers := dbHooks.PeerSyncTimes(ctx, s.db)
	return othersAreFaster(own, others, peers)
}
