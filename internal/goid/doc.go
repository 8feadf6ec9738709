// SPDX-License-Identifier: Apache-2.0

// Package goid identifies the current goroutine, and holds everything that depends on internals of the Go runtime.
//
// The runtime must know whether a *Self is used by the handler that it was passed to or by another goroutine. Go has no
// public goroutine ID, so on amd64 and arm64 ID reads the register that Go's assembler guide reserves for the current
// goroutine.
//
// Go promises neither the layout of a goroutine's record nor that a goroutine may take another's place in iter.Pull. A
// caller that runs its callee's turn needs both, so [Unlocked] is false except on Go versions for which they are tested.
//
// The scheduler must know whether a handler is blocked or computes. [StateOf] reads that from the goroutine's record.
// It only reads, so it is enabled on every version of Go on which a self-test finds the status.
//
// The build tag banyan_portable turns all of this off. ID then parses a stack trace, which takes microseconds.
package goid
