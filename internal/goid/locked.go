// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

import (
	"runtime"
	"sync"
)

// lockedAt is where the runtime keeps the thread that a goroutine is locked to; 0: it was not found.
var lockedAt uintptr

// Prepare must be called before Locked and StateOf.
var Prepare = sync.OnceFunc(func() { lockedAt = findLocked() })

// OwnThread returns the Thread of the current goroutine.
func OwnThread() Thread {
	if lockedAt == 0 {
		return Thread{}
	}
	return Thread{pointerTo(ID() + lockedAt)}
}

// word reads from the runtime's record of the current goroutine.
func word(offset uintptr) uintptr { return peek(ID() + offset) }

// findLocked locks a goroutine of its own, and looks which word tells it. That must be the same one each time, and
// only one.
func findLocked() uintptr {
	found := make(chan uintptr)
	for range 3 {
		go func() { found <- lockedWord() }()
	}
	at := <-found
	for range 2 {
		if <-found != at {
			at = 0
		}
	}
	return at
}

// lockedWord gives the only word that is 0, then a thread's address while the goroutine is locked, and then 0
// again.
func lockedWord() (at uintptr) {
	var before, locked [words]uintptr
	read := func(to *[words]uintptr) {
		for i := range to {
			to[i] = word(uintptr(i) * 8)
		}
	}
	read(&before)
	runtime.LockOSThread()
	read(&locked)
	runtime.UnlockOSThread()
	for i := range locked {
		if before[i] != 0 || locked[i] == 0 || word(uintptr(i)*8) != 0 || !isThread(locked[i], &before, &locked) {
			continue
		}
		if at != 0 {
			return 0
		}
		at = uintptr(i) * 8
	}
	return at
}

// isThread reports whether the word also stands where the runtime keeps the thread that runs the goroutine: it does
// so whether that is locked or not.
func isThread(w uintptr, before, locked *[words]uintptr) bool {
	for i := range locked {
		if locked[i] == w && before[i] != 0 {
			return true
		}
	}
	return false
}
