// SPDX-License-Identifier: Apache-2.0

//go:build (!amd64 && !arm64) || banyan_portable || go1.28

package goid

// Tested reports whether a goroutine may take another's place in iter.Pull at any time.
const Tested = false
