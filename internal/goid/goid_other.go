// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable

package goid

import (
	"runtime"
	"sync"
)

var headers = sync.Pool{New: func() any { return new([32]byte) }} //lint:any of sync.Pool

// ID is the current goroutine's identity, never 0. Like an address, it is a multiple of 32.
func ID() uintptr {
	buf := headers.Get().(*[32]byte)
	defer headers.Put(buf)
	var id uintptr
	for _, c := range buf[len("goroutine "):runtime.Stack(buf[:], false)] {
		if c < '0' || c > '9' {
			break
		}
		id = id*10 + uintptr(c-'0')
	}
	return max(id<<5, 1<<5)
}
