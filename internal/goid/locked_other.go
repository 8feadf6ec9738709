// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable

package goid

// Prepare must be called before Locked and StateOf.
func Prepare() {}

// Locked reports whether the current goroutine is locked to its thread, by runtime.LockOSThread or because C has
// called it.
func Locked() bool { return lockedInTrace() }
