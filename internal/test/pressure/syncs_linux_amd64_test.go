// SPDX-License-Identifier: Apache-2.0

package pressure

import (
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// A node makes its own disk slow with a seccomp filter, which hands each fsync and fdatasync to a goroutine. See
// seccomp_unotify(2).

const canDelaySyncs = true

const (
	sysSeccomp        = 317
	setNoNewPrivs     = 38
	setModeFilter     = 1
	allThreads        = 1 | 16 // SECCOMP_FILTER_FLAG_TSYNC and TSYNC_ESRCH
	newListener       = 8
	returnAllow       = 0x7fff0000
	returnNotify      = 0x7fc00000
	ioctlReceive      = 0xc0502100
	ioctlRespond      = 0xc0182101
	responseContinues = 1
)

type notification struct {
	id uint64
	_  [72]byte
}

type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

var (
	syncDelay      atomic.Int64
	interceptSyncs = sync.OnceValue(installFilter)
)

func setSyncDelay(w http.ResponseWriter, r *http.Request) {
	delay, err := time.ParseDuration(r.PathValue("delay"))
	if err == nil {
		err = interceptSyncs()
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	syncDelay.Store(int64(delay))
}

func installFilter() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const isCall = syscall.BPF_JMP | syscall.BPF_JEQ | syscall.BPF_K
	filter := []syscall.SockFilter{
		{Code: syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS}, // the number of the call
		{Code: isCall, K: syscall.SYS_FSYNC, Jt: 2},
		{Code: isCall, K: syscall.SYS_FDATASYNC, Jt: 1},
		{Code: syscall.BPF_RET, K: returnAllow},
		{Code: syscall.BPF_RET, K: returnNotify},
	}
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivs, 1, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	listener, _, errno := syscall.RawSyscall(sysSeccomp, setModeFilter, allThreads|newListener, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	go delaySyncs(listener) // exits with the node
	return nil
}

func delaySyncs(listener uintptr) {
	for {
		var n notification
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, listener, ioctlReceive, uintptr(unsafe.Pointer(&n))); errno != 0 {
			continue // a signal has interrupted this call or the sync
		}
		time.AfterFunc(time.Duration(syncDelay.Load()), func() {
			r := response{id: n.id, flags: responseContinues}
			_, _, _ = syscall.Syscall(syscall.SYS_IOCTL, listener, ioctlRespond, uintptr(unsafe.Pointer(&r)))
		})
	}
}
