// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

// A disk that is full is an alarm of one line, which names the file. A database that was closed is none.
func TestDiskReadings(t *testing.T) {
	full := &fs.PathError{Op: "write", Path: "/data/log", Err: syscall.ENOSPC}
	for _, err := range []error{errors.Join(ErrDead, fmt.Errorf("create: %w", full)), errors.Join(ErrDead, errors.New("write /data/log: odd"))} {
		list := diskReadings(err, true)
		if len(list) != 1 || !list[0].Over || !strings.Contains(list[0].Text, "write /data/log: ") || strings.Contains(list[0].Text, "\n") {
			t.Errorf("%v: %+v", err, list)
		}
	}
	for _, err := range []error{nil, ErrClosed} {
		if list := diskReadings(err, true); list != nil {
			t.Errorf("%v: %+v", err, list)
		}
	}
}
