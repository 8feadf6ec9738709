// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/sysmon"
)

// diskFailed is the alarm of a node whose part of the database has stopped. The others answer for it, so nobody would
// notice until the next one fails.
const diskFailed sysmon.Kind = "disk failed"

const diskAdvice = "Repair the disk, or free 32 MiB on it. The node then resumes automatically."

// watchDisk has the alarm set for as long as the disk does not work.
func (s *Service) watchDisk(m *sysmon.Monitor) {
	d := s.DB
	m.AddSource(func(time.Time) []sysmon.Reading {
		if free := dbHooks.FreeSpace(d); free < diskEnough && d.Err() == nil {
			return []sysmon.Reading{{Kind: diskFailed, On: "database", Over: free < diskLow,
				Text: fmt.Sprintf("the disk is full: %d KiB are free", free>>10), Advice: diskAdvice}}
		}
		return diskReadings(d.Err())
	})
}

// diskReadings says of a database's error what the monitor is to know.
func diskReadings(err error) []sysmon.Reading {
	if !errors.Is(err, db.ErrDead) || errors.Is(err, db.ErrDamaged) { // damage has its own alarm
		return nil
	}
	cause := strings.ReplaceAll(err.Error(), "\n", "; ")
	var file *fs.PathError
	if errors.As(err, &file) {
		cause = file.Error()
	}
	return []sysmon.Reading{{Kind: diskFailed, On: "database", Over: true,
		Text:   "this node's part of the database has stopped: " + cause,
		Advice: diskAdvice}}
}

// diskDrainTime bounds one attempt to hand over the work of a node whose disk has failed, unless -drain is longer.
const diskDrainTime = 30 * time.Second

// A node drains with less free space than diskLow, while the database still writes to space that it has reserved. It
// resumes with diskEnough, which is what a failed database needs to open again.
const diskLow, diskEnough = 16 << 20, 32 << 20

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
	var speed diskWatch
	for {
		select {
		case <-ctx.Done():
			return
		case <-align.After(time.Second):
		}
		dead, free := errors.Is(s.DB.Err(), db.ErrDead), dbHooks.FreeSpace(s.DB)
		slow := s.checkDiskSpeed(ctx, &speed)
		mayDrain := own == 0 && s.Cluster.Self().State == cluster.Up && !s.alone()
		switch {
		case mayDrain && (dead || free < diskLow):
			own = drains.Load() + 1
			logqueue.Of(s.Node).Warn("disk is full or has failed, draining", "free_bytes", free)
			s.quiesce(ctx)
		case mayDrain && slow:
			own = drains.Load() + 1
			logqueue.Of(s.Node).Warn("disk is slow, draining")
			s.quiesce(ctx)
		case own != 0 && drains.Load() > own:
			own = 0
		case own != 0 && !dead && (free >= diskEnough && !slow || s.alone()) && !s.stopping(): // all disks may fail at once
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

func (s *Service) stopping() bool {
	select {
	case <-s.ending:
		return true
	default:
		return false
	}
}
