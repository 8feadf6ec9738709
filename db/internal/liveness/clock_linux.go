// SPDX-License-Identifier: Apache-2.0

package liveness

import (
	"syscall"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/bubble"
)

// bootTime is Linux's CLOCK_BOOTTIME.
const bootTime = 7

// NewClock gives a clock that goes on while the machine sleeps, as Go's does not. It is never 0. In a bubble of
// testing/synctest it is Go's, whose time is virtual there: leases must end in the time that everything else goes by.
func NewClock() func() time.Duration {
	if bubble.Inside() {
		return goClock()
	}
	return sinceBoot
}

func sinceBoot() time.Duration {
	var ts syscall.Timespec
	if _, _, e := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, bootTime, uintptr(unsafe.Pointer(&ts)), 0); e != 0 {
		panic("liveness: CLOCK_BOOTTIME: " + e.Error()) // Linux has it since 2.6.39
	}
	return time.Duration(ts.Nano())
}
