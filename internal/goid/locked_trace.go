// SPDX-License-Identifier: Apache-2.0

package goid

import (
	"bytes"
	"runtime"
	"sync"
)

// Locked reports whether the current goroutine is locked to its thread, by runtime.LockOSThread or because C has
// called it.
func Locked() bool { return OwnThread().Locked() }

// Thread answers [Locked] with one load, for a goroutine that asks after each message.
type Thread struct {
	lockedTo *uintptr // in the runtime's record; nil if this build cannot find it
}

// Locked may be called only by the goroutine that has obtained t.
func (t Thread) Locked() bool {
	if t.lockedTo == nil {
		return lockedInTrace()
	}
	return *t.lockedTo != 0
}

var traceHeaders = sync.Pool{New: func() any { return new([128]byte) }} //lint:any of sync.Pool

// lockedInTrace is Locked without internals of the runtime. It takes microseconds.
func lockedInTrace() bool {
	buf := traceHeaders.Get().(*[128]byte)
	defer traceHeaders.Put(buf)
	status, _, _ := bytes.Cut(buf[:runtime.Stack(buf[:], false)], []byte("]")) // the program's labels follow
	return bytes.Contains(status, []byte("locked to thread"))
}
