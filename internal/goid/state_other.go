// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable

package goid

// StateOf returns Unknown.
func StateOf(id uintptr) State { return Unknown }
