// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

import (
	"iter"
	"sync"
)

// The values of the runtime's field g.atomicstatus. Debuggers depend on them too.
const (
	statusRunnable = 1
	statusRunning  = 2
	statusSyscall  = 3
	statusWaiting  = 4
	statusDead     = 6
	statusScan     = 0x1000 // added while the garbage collector scans the stack
)

// To preempt a goroutine, the runtime sets its stack guard to stackPreempt. The value stays until the goroutine runs
// again. The guard's offset is part of the calling convention.
const (
	stackGuardOffset = 16
	stackPreempt     = ^uintptr(0) - 1313
)

// statusOffset is where the self-test has found the status in a goroutine's record, or 0.
var statusOffset = sync.OnceValue(findStatus)

// StateOf returns the state of the goroutine with the given ID. The state may have changed by the time it returns. If
// the goroutine has exited, the result is meaningless.
func StateOf(id uintptr) State {
	offset := statusOffset()
	if offset == 0 {
		return Unknown
	}
	switch status(id, offset) {
	case statusWaiting:
		if lockedAt != 0 && peek(id+lockedAt) != 0 {
			return OnThread
		}
		return Blocked
	case statusSyscall:
		return OnThread
	case statusRunnable:
		if peek(id+stackGuardOffset) == stackPreempt {
			return Preempted
		}
		return Runnable
	case statusDead:
		return Runnable
	case statusRunning:
		return Running
	}
	return Unknown
}

func status(id, offset uintptr) uint32 { return uint32(peek(id+offset)) &^ statusScan }

// findStatus looks for the only word that says "running" in a running coroutine, and "waiting" in a suspended one.
func findStatus() (offset uintptr) {
	var running [words]bool
	next, stop := iter.Pull(func(yield func(uintptr) bool) {
		for i := range running {
			running[i] = status(ID(), uintptr(i)*8) == statusRunning
		}
		yield(ID())
	})
	defer stop()
	id, _ := next()
	for i, ran := range running {
		if !ran || status(id, uintptr(i)*8) != statusWaiting {
			continue
		}
		if offset != 0 {
			return 0
		}
		offset = uintptr(i) * 8
	}
	return offset
}
