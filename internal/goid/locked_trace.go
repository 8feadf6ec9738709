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

// traceHeader has space for the start of a stack trace, such as "goroutine 7 [running, locked to thread]".
type traceHeader [128]byte

var traceHeaders = sync.Pool{New: func() any { return new(traceHeader) }} //lint:any of sync.Pool

// read returns the header of the current goroutine, without the program's labels.
func (h *traceHeader) read() []byte {
	header, _, _ := bytes.Cut(h[:runtime.Stack(h[:], false)], []byte("]"))
	return header
}

// lockedInTrace is Locked without internals of the runtime. It takes microseconds.
func lockedInTrace() bool {
	buf := traceHeaders.Get().(*traceHeader)
	defer traceHeaders.Put(buf)
	return bytes.Contains(buf.read(), []byte("locked to thread"))
}
