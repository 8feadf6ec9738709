// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

// ID is the current goroutine's identity, never 0. It may be used again after the goroutine has ended.
func ID() uintptr

// word reads from the runtime's record of the current goroutine.
func word(offset uintptr) uintptr
