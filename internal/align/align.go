// SPDX-License-Identifier: Apache-2.0

package align

import "time"

// Heartbeat is the period of lease renewals, connection heartbeats and gossip probes on a LAN.
const Heartbeat = 300 * time.Millisecond

// Until returns the time until the next multiple of period, which must be positive. The result is in (0, period].
func Until(period time.Duration) time.Duration { return From(time.Now(), period) }

// From is Until at a given time.
func From(now time.Time, period time.Duration) time.Duration {
	past := time.Duration(now.UnixNano()) % period
	if past < 0 { // before 1970
		return -past
	}
	return period - past
}

// After returns a channel that receives the time at the next multiple of period.
func After(period time.Duration) <-chan time.Time { return time.After(Until(period)) }
