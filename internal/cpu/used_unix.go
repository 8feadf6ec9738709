// SPDX-License-Identifier: Apache-2.0

//go:build unix

package cpu

import (
	"syscall"
	"time"
)

// Used returns the CPU time of the program so far.
func Used() (t time.Duration, known bool) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0, false
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), true
}
