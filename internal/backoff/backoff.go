// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"context"
	"time"
)

// Nth returns first, doubled n times, and at most limit. It does not overflow.
func Nth(n int, first, limit time.Duration) time.Duration {
	n = max(n, 0)
	if first > limit>>n {
		return limit
	}
	return first << n
}

// Next returns twice the last delay, within first and limit. last is 0 before the first delay.
func Next(last, first, limit time.Duration) time.Duration {
	return min(max(Nth(1, last, limit), first), limit)
}

// Sleep waits for d, or until ctx is done. It reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
