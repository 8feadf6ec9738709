// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// diskDrainTime bounds one attempt to hand over the work of a node whose disk has failed, unless -drain is longer.
const diskDrainTime = 30 * time.Second

// drainWhileDiskFails takes the node out of service while its disk is full, broken or slow, and back in afterwards. It
// leaves a drain alone that an operator or a signal has begun.
func (s *Service) drainWhileDiskFails(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // exits with ctx
		select {
		case <-s.ending:
		case <-dbHooks.Removed(s.DB):
		case <-ctx.Done():
		}
		cancel()
	}()
	var drains atomic.Int64
	s.Cluster.OnDrain(func(context.Context) error { drains.Add(1); return nil })
	own := int64(0) // the number of this function's drain, while that lasts
	for {
		select {
		case <-ctx.Done():
			return
		case <-align.After(time.Second):
		}
		dead, free := errors.Is(s.DB.Err(), db.ErrDead), dbHooks.FreeSpace(s.DB)
		slow := s.alarms.CheckDiskSpeed(ctx)
		mayDrain := own == 0 && s.Cluster.Self().State == cluster.Up && !s.alone()
		switch {
		case mayDrain && (dead || free < dbhook.DiskLow):
			own = drains.Load() + 1
			logqueue.Of(s.Node).Warn("disk is full or has failed, draining", "free_bytes", free)
			s.quiesce(ctx)
		case mayDrain && slow:
			own = drains.Load() + 1
			logqueue.Of(s.Node).Warn("disk is slow, draining")
			s.quiesce(ctx)
		case own != 0 && drains.Load() > own:
			own = 0
		case own != 0 && !dead && (free >= dbhook.DiskEnough && !slow || s.alone()) && !s.stopping(): // all disks may fail at once
			own = 0
			if s.Cluster.Undrain(ctx) == nil { // otherwise it has left
				logqueue.Of(s.Node).Info("back in service", "free_bytes", free)
			}
		}
	}
}

// quiesce hands over the work of a node whose database has stopped.
func (s *Service) quiesce(ctx context.Context) {
	bound, cancel := context.WithTimeout(ctx, max(s.drainTime, diskDrainTime))
	defer cancel()
	if err := s.Cluster.Quiesce(bound); err != nil && ctx.Err() == nil {
		logqueue.Of(s.Node).Error("drained in part", "error", err)
	}
}
