// SPDX-License-Identifier: Apache-2.0

package shm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

// What package syscall has no names for. See memfd_create(2) and fcntl(2).
const (
	mfdCloexec, mfdAllowSealing, mfdNoexecSeal = 0x1, 0x2, 0x8
	fAddSeals, fGetSeals                       = 1033, 1034
	sealSeal, sealShrink, sealGrow             = 0x1, 0x2, 0x4
)

// sysMemfdCreate is the number of memfd_create; 0: not known for this processor.
var sysMemfdCreate = map[string]uintptr{"amd64": 319, "arm64": 279, "riscv64": 279, "loong64": 279}[runtime.GOARCH]

// Supported reports whether this build can make rings.
func Supported() bool { return sysMemfdCreate != 0 }

// newMemory makes the memory of a ring. Its pages are allocated now, and it cannot shrink: to touch a page beyond its
// end would end the program with SIGBUS.
func newMemory() (fd int, err error) {
	if fd, err = memfdCreate(mfdCloexec | mfdAllowSealing | mfdNoexecSeal); errors.Is(err, syscall.EINVAL) {
		fd, err = memfdCreate(mfdCloexec | mfdAllowSealing) // Linux before 6.3
	}
	if err != nil {
		return -1, err
	}
	err = os.NewSyscallError("fallocate", retried(func() error { return syscall.Fallocate(fd, 0, 0, ringSize) }))
	if err == nil {
		_, err = fcntl(fd, fAddSeals, sealShrink|sealGrow|sealSeal)
	}
	if err != nil {
		closeFD(fd)
		return -1, err
	}
	return fd, nil
}

func memfdCreate(flags uintptr) (int, error) {
	if !Supported() {
		return -1, errors.ErrUnsupported
	}
	name := []byte("banyan-ring\x00")
	fd, _, errno := syscall.Syscall(sysMemfdCreate, uintptr(unsafe.Pointer(&name[0])), flags, 0)
	if errno != 0 {
		return -1, os.NewSyscallError("memfd_create", errno)
	}
	return int(fd), nil
}

// mapMemory maps the memory of a ring, if that is as newMemory makes it.
func mapMemory(fd int) (memory, error) {
	seals, err := fcntl(fd, fGetSeals, 0)
	if err != nil {
		return nil, err
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(fd, &stat); err != nil {
		return nil, os.NewSyscallError("fstat", err)
	}
	if seals&sealShrink == 0 || stat.Size != ringSize {
		return nil, fmt.Errorf("the memory is no ring: it has %d bytes and the seals %#x", stat.Size, seals)
	}
	m, err := syscall.Mmap(fd, 0, ringSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return m, os.NewSyscallError("mmap", err)
}

func unmap(m memory) { _ = syscall.Munmap(m) } // it fails only for what is not mapped

// newWakeup makes the eventfd of a ring.
func newWakeup() (int, error) {
	fd, _, errno := syscall.Syscall(syscall.SYS_EVENTFD2, 0, syscall.O_CLOEXEC|syscall.O_NONBLOCK, 0)
	if errno != 0 {
		return -1, os.NewSyscallError("eventfd", errno)
	}
	return int(fd), nil
}

// wake adds 1 to an eventfd. That fails only if its count would pass 2^64-2.
func wake(fd int) {
	var count [8]byte
	binary.NativeEndian.PutUint64(count[:], 1)
	_, _ = syscall.Write(fd, count[:])
}

func fcntl(fd int, command, argument uintptr) (uintptr, error) {
	result, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(fd), command, argument)
	if errno != 0 {
		return 0, os.NewSyscallError("fcntl", errno)
	}
	return result, nil
}

func closeFD(fd int) { _ = syscall.Close(fd) } // Linux closes it whatever it answers

// retried repeats a call that a signal has interrupted, a few times at most.
func retried(call func() error) (err error) {
	for range 10 {
		if err = call(); err != syscall.EINTR {
			break
		}
	}
	return err
}
