// SPDX-License-Identifier: Apache-2.0

// Package bubble detects a bubble of testing/synctest, for code that compares time with something outside the bubble.
package bubble

import "time"

// Inside reports whether the caller runs in virtual time.
func Inside() bool {
	// Only the real clock has a monotonic reading, which Round strips.
	now := time.Now()
	return now == now.Round(0)
}
