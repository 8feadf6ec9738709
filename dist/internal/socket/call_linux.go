// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// A read or write of a non-blocking socket never waits, so Go's scheduler need not know of it. Telling it wakes its
// sysmon thread, which then polls every 20 µs until the program is idle again. At a low load that costs more than the
// message does.
//
// But sysmon also preempts goroutines, and once the program is idle it sleeps until the next timer. Handlers that a
// message starts would keep the CPUs until then. So a raw call is made only while a timer is near.

// watchTime is the longest that a raw call delays preemption.
const watchTime = 30 * time.Millisecond

// watched is set while the timer is pending.
var watched atomic.Bool

// mayCallRaw reports whether the timer is pending. If not, it starts it, and the caller's ordinary system call wakes
// sysmon to see it.
func mayCallRaw() bool {
	if watched.Load() {
		return true
	}
	if watched.CompareAndSwap(false, true) {
		time.AfterFunc(watchTime, func() { watched.Store(false) })
	}
	return false
}

// maxRawBytes bounds a raw call, which delays the garbage collector until it returns.
const maxRawBytes = 256 << 10

func read(fd int, b []byte) (int, error) {
	if !mayCallRaw() {
		return syscall.Read(fd, b)
	}
	return rawCall(syscall.SYS_READ, fd, b[:min(len(b), maxRawBytes)])
}

func write(fd int, b []byte) (int, error) {
	if len(b) > maxRawBytes || !mayCallRaw() {
		return syscall.Write(fd, b)
	}
	return rawCall(syscall.SYS_WRITE, fd, b)
}

func rawCall(trap uintptr, fd int, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
