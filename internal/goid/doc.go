// SPDX-License-Identifier: Apache-2.0

// Package goid identifies the current goroutine, and holds everything that depends on internals of the Go runtime.
//
// The runtime must know whether a *Self is used by the handler that it was passed to or by another goroutine. Go has no
// public goroutine ID, so on amd64 and arm64 ID reads the register that Go's assembler guide reserves for the current
// goroutine.
//
// Go does not promise that a goroutine may take another's place in iter.Pull. A caller that runs its callee's turn needs
// that, so [Tested] is false except on the Go versions for which it is tested.
//
// The scheduler asks whether a handler is blocked or computes, and whether it has locked its thread. [StateOf] and
// [Locked] read that from the goroutine's record. They only read, so they are enabled on every version of Go on which a
// self-test finds the fields.
//
// The build tag banyan_portable turns all of this off, except for [Pin]. ID and Locked then parse a stack trace, which takes microseconds.
package goid
