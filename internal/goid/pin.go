// SPDX-License-Identifier: Apache-2.0

package goid

import _ "unsafe" // for go:linkname

// The runtime keeps both functions for programs that link to them: see go.dev/issue/67401.

// Pin keeps Go from preempting whichever goroutine runs on the current thread, until Unpin is called on it. Nothing may
// block meanwhile.
//
//go:linkname Pin runtime.procPin
func Pin() int

// Unpin undoes Pin.
//
//go:linkname Unpin runtime.procUnpin
func Unpin()
