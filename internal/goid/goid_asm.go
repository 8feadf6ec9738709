// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

// ID is the current goroutine's identity, never 0. It may be used again after the goroutine has ended.
func ID() uintptr

// words is how much of the runtime's record of a goroutine is searched: less than there is in any version of Go.
const words = 44

// peek reads a word of the runtime's record of a goroutine. The runtime neither moves nor frees these records.
func peek(address uintptr) uintptr

// pointerTo returns a pointer to a word of such a record.
func pointerTo(address uintptr) *uintptr
