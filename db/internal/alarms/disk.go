// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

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
