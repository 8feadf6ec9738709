// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable

package goid

// Prepare must be called before Locked and StateOf.
func Prepare() {}

// OwnThread returns the Thread of the current goroutine.
func OwnThread() Thread { return Thread{} }
