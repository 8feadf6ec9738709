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

// The runtime's field g.waitreason follows the status. Its values are those of Go 1.27.
const (
	reasonOffset    = 32
	reasonSemaphore = 13
	reasonCoroutine = 38

	// Assists, scans, and the start and end of a collection.
	gcReasons uint64 = 1<<1 | 1<<4 | 1<<5 | 1<<7 | 1<<27 | 1<<30 | 1<<32 | 1<<33 | 1<<34
)

// layout is what the self-test has found in a goroutine's record.
type layout struct {
	status  uintptr // the offset; 0 if it was not found
	reasons bool    // the reasons for a wait have the expected place and values
}

var knownLayout = sync.OnceValue(findLayout)

// StateOf returns the state of the goroutine with the given ID. The state may have changed by the time it returns. If
// the goroutine has exited, the result is meaningless.
func StateOf(id uintptr) State {
	layout := knownLayout()
	if layout.status == 0 {
		return Unknown
	}
	switch status(id, layout.status) {
	case statusWaiting:
		return layout.waitState(id)
	case statusSyscall:
		return InSyscall
	case statusRunnable:
		// The reason of the last wait stays. The collector wakes goroutines that were computing, not waiting for work.
		if peek(id+stackGuardOffset) == stackPreempt || layout.waitState(id) == Preempted {
			return Preempted
		}
		return Runnable
	case statusDead:
		return Runnable
	}
	return Running
}

func (l layout) waitState(id uintptr) State {
	switch why := reason(id, l.status); {
	case !l.reasons:
		return Blocked
	case gcReasons>>why&1 != 0:
		return Preempted
	case why == reasonSemaphore:
		return Contended
	}
	return Blocked
}

func reason(id, statusOffset uintptr) uint8 { return uint8(peek(id + statusOffset + reasonOffset)) }

func status(id, offset uintptr) uint32 { return uint32(peek(id+offset)) &^ statusScan }

// findLayout looks for the only word that says "running" in a running coroutine, and "waiting" in a
// suspended one.
func findLayout() (found layout) {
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
		if found.status != 0 {
			return layout{}
		}
		found.status = uintptr(i) * 8
	}
	found.reasons = reason(id, found.status) == reasonCoroutine
	return found
}
