// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/dbhook"
)

// diskFailed is the alarm of a node whose part of the database has stopped. The others answer for it, so nobody would
// notice until the next one fails.
const diskFailed = "disk failed"

const diskAdvice = "Repair the disk, or free 32 MiB on it. The node then resumes automatically."

// FreeSpace judges the free bytes on a disk that works.
func FreeSpace(free uint64) []alarmhook.Reading {
	if free >= dbhook.DiskEnough {
		return nil
	}
	return []alarmhook.Reading{{Kind: diskFailed, Over: free < dbhook.DiskLow,
		Text: fmt.Sprintf("the disk is full: %d KiB are free", free>>10), Advice: diskAdvice}}
}

// LowSpace warns below a tenth of the disk, within bounds that suit very small and very large ones.
func LowSpace(free, size uint64) []alarmhook.Reading {
	limit := min(max(size/10, 2*dbhook.DiskEnough), 5<<30)
	if size == 0 || free < dbhook.DiskLow || free >= limit+limit/10 { // a full disk has its own alarm
		return nil
	}
	return []alarmhook.Reading{{Kind: "disk space is low", Over: free < limit,
		Text:   fmt.Sprintf("the disk of the database has %d of %d MiB free", free>>20, size>>20),
		Advice: "Enlarge the volume or free space on it. A service drains the node when the disk is full."}}
}

// SlowDisk reports the time of a sync on a disk that is slow.
func SlowDisk(sync time.Duration) []alarmhook.Reading {
	return []alarmhook.Reading{{Kind: "disk is slow", Over: true,
		Text: fmt.Sprintf("a sync of the database's disk takes %v", sync.Round(time.Millisecond)),
		Advice: "Check the IOPS limit and the burst balance of the volume. If most other nodes have fast disks, " +
			"a service drains this one until its disk has recovered."}}
}

// Damaged reports a damaged file that has stopped the database.
func Damaged(cause string) []alarmhook.Reading {
	return []alarmhook.Reading{{Kind: "replica damaged", Over: true, Text: cause,
		Advice: "Restart the node, which repairs it from the other nodes. If there are none, restore a backup."}}
}

// DiskFailed reports any other error that has stopped the database.
func DiskFailed(err error) []alarmhook.Reading {
	cause := strings.ReplaceAll(err.Error(), "\n", "; ")
	var file *fs.PathError
	if errors.As(err, &file) {
		cause = file.Error()
	}
	return []alarmhook.Reading{{Kind: diskFailed, Over: true,
		Text:   "this node's part of the database has stopped: " + cause,
		Advice: diskAdvice}}
}
