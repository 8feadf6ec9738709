// SPDX-License-Identifier: Apache-2.0

package stack

// Grow makes the stack of the calling goroutine at least 8 KiB large. Call it near the bottom of the stack, in a
// goroutine that will soon exit.
func Grow() { use(0) }

//go:noinline
func use(i int) byte {
	var frame [5 << 10]byte
	return frame[i]
}
