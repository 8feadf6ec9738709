// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan/db/internal/alarms"
	"github.com/banyan-go/banyan/db/internal/disk"
	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/diskspeed"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pressure"
)

// raiseAlarms offers the database's alarms to the node's system monitor, if it has one, until stop is called.
func (m *member) raiseAlarms() (stop func()) {
	var conflicts alarms.Conflicts
	var replicas alarms.Replicas
	var speed diskspeed.Judge
	nodelocal.Set(m.node, &alarmhook.Database{
		Local: func(now time.Time) []alarmhook.Reading {
			return append(conflicts.Readings(now, m.db.updateConflicts.Load()), m.readDisk(now, &speed)...)
		},
		Replicas: func(now time.Time) []alarmhook.Reading {
			d, err := ops.DBAt(m.node.Name()).Replicas(m.ctx)
			return replicas.Answered(now, d, err)
		},
	})
	return func() { nodelocal.Set[*alarmhook.Database](m.node, nil) }
}

func (m *member) readDisk(now time.Time, speed *diskspeed.Judge) []alarmhook.Reading {
	if err := m.db.Err(); err != nil {
		return diskReadings(err, !bool(nodelocal.Get[alarmhook.OwnDamageAlarm](m.node)))
	}
	free := internals{}.FreeSpace(m.db.DB)
	list := append(alarms.FreeSpace(free), alarms.LowSpace(free, internals{}.DiskSize(m.db.DB))...)
	typical, pending := internals{}.SyncTime(m.db.DB)
	speed.Observe(now, max(typical, pending), pressure.Of(m.node).Delay())
	if speed.Slow() {
		list = append(list, alarms.SlowDisk(max(typical, pending))...)
	}
	return list
}

// diskReadings judges the error of a database that has stopped.
func diskReadings(err error, withDamage bool) []alarmhook.Reading {
	switch {
	case errors.Is(err, ErrDamaged) && withDamage:
		return alarms.Damaged(disk.Cause(err))
	case errors.Is(err, ErrDead) && !errors.Is(err, ErrDamaged):
		return alarms.DiskFailed(err)
	}
	return nil
}
