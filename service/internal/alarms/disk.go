// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/sysmon"
)

// diskFailed is the alarm of a node whose part of the database has stopped. The others answer for it, so nobody would
// notice until the next one fails.
const diskFailed sysmon.Kind = "disk failed"

const diskAdvice = "Repair the disk, or free 32 MiB on it. The node then resumes automatically."

// A node drains with less free space than DiskLow, while the database still writes to space that it has reserved. It
// resumes with DiskEnough, which is what a failed database needs to open again.
const DiskLow, DiskEnough = 16 << 20, 32 << 20

// watchDisk has the alarm set for as long as the disk does not work.
func (s *Set) watchDisk() {
	d := s.db
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		if free := dbHooks.FreeSpace(d); free < DiskEnough && d.Err() == nil {
			return []sysmon.Reading{{Kind: diskFailed, On: "database", Over: free < DiskLow,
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
