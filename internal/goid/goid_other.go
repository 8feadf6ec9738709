// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable

package goid

// ID is the current goroutine's identity, never 0. Like an address, it is a multiple of 32.
func ID() uintptr {
	buf := traceHeaders.Get().(*traceHeader)
	defer traceHeaders.Put(buf)
	var id uintptr
	for _, c := range buf.read()[len("goroutine "):] {
		if c < '0' || c > '9' {
			break
		}
		id = id*10 + uintptr(c-'0')
	}
	return max(id<<5, 1<<5)
}
