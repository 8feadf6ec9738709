// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable || go1.28

package goid

// Tested reports whether this build may rely on internals of the Go runtime.
const Tested = false

// Prepare must be called before Unlocked.
func Prepare() {}

// Unlocked is false: it cannot be told.
func Unlocked() bool { return false }
