// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/sysmon"
)

// diskFailed is the alarm of a node whose part of the database has stopped. The others answer for it, so nobody would
// notice until the next one fails.
const diskFailed sysmon.Kind = "disk failed"

// watchDisk has the alarm set for as long as the disk does not work.
func (s *Service) watchDisk(m *sysmon.Monitor) {
	d := s.DB
	m.AddSource(func(time.Time) []sysmon.Reading { return diskReadings(d.Err()) })
}

// diskReadings says of a database's error what the monitor is to know.
func diskReadings(err error) []sysmon.Reading {
	if !errors.Is(err, db.ErrDead) {
		return nil
	}
	cause := strings.ReplaceAll(err.Error(), "\n", "; ")
	var file *fs.PathError
	if errors.As(err, &file) {
		cause = file.Error()
	}
	return []sysmon.Reading{{Kind: diskFailed, On: "database", Over: true,
		Text:   "this node's part of the database has stopped: " + cause,
		Advice: "Repair the disk, or free 32 MiB on it. The node then resumes automatically."}}
}

// diskDrainTime bounds one attempt to hand over the work of a node whose disk has failed.
const diskDrainTime = 30 * time.Second

// drainWhileDiskFails takes the node out of service while its disk is full or broken, and back in afterwards. It leaves
// a drain alone that an operator or a signal has begun.
func (s *Service) drainWhileDiskFails(ctx context.Context) {
	poll := time.NewTicker(500 * time.Millisecond)
	defer poll.Stop()
	for drained := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.ending:
			return
		case <-dbHooks.Removed(s.DB):
			return
		case <-poll.C:
		}
		switch failed := errors.Is(s.DB.Err(), db.ErrDead); {
		case failed && !drained && s.Cluster.Self().State == cluster.Up && !s.alone():
			drained = true
			s.Node.Logger().Warn("disk is full or has failed, draining")
			bound, cancel := context.WithTimeout(ctx, diskDrainTime)
			if err := s.Cluster.Quiesce(bound); err != nil && ctx.Err() == nil {
				s.Node.Logger().Error("drained in part", "error", err)
			}
			cancel()
		case !failed && drained && !s.stopping():
			drained = false
			if s.Cluster.Undrain(ctx) == nil { // otherwise it has left
				s.Node.Logger().Info("disk works again, back in service")
			}
		}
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
