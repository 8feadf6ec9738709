// SPDX-License-Identifier: Apache-2.0

//go:build unix

package erltools

import (
	"syscall"
	"time"
)

// cpuTime is how much CPU time the program has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return runtimeCPUTime()
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
