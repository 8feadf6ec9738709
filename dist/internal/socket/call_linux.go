// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

// A read or write of a non-blocking socket never waits, so Go's scheduler need not know of it. Telling it wakes its
// sysmon thread, which then polls every 20 µs until the program is idle again. At a low load that costs more than the
// message does.

// maxRawBytes bounds a raw call, which delays the garbage collector until it returns.
const maxRawBytes = 256 << 10

func read(fd int, b []byte) (int, error) {
	return rawCall(syscall.SYS_READ, fd, b[:min(len(b), maxRawBytes)])
}

func write(fd int, b []byte) (int, error) {
	if len(b) > maxRawBytes {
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
