// SPDX-License-Identifier: Apache-2.0

package goid

import (
	"bytes"
	"runtime"
	"sync"
)

var traceHeaders = sync.Pool{New: func() any { return new([128]byte) }} //lint:any of sync.Pool

// lockedInTrace is Locked without internals of the runtime. It takes microseconds.
func lockedInTrace() bool {
	buf := traceHeaders.Get().(*[128]byte)
	defer traceHeaders.Put(buf)
	status, _, _ := bytes.Cut(buf[:runtime.Stack(buf[:], false)], []byte("]")) // the program's labels follow
	return bytes.Contains(status, []byte("locked to thread"))
}
