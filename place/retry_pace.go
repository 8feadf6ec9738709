// SPDX-License-Identifier: Apache-2.0

package place

import (
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

const (
	// pausePerWaiter keeps the messages of a node at about a thousand retries per second, up to longestPause.
	pausePerWaiter = time.Millisecond
	longestPause   = time.Second
)

// retryPace lengthens the backoff while many messages of a node wait for their processes. Otherwise their retries take
// the CPU that the node needs to regain its lease and start those processes. It is safe for concurrent use.
type retryPace struct{ waiting atomic.Int64 }

// begin returns the pause of a message after one or more tries. The caller calls end when that is over.
func (r *retryPace) begin(tries int) time.Duration {
	limit := time.Duration(r.waiting.Add(1)) * pausePerWaiter
	return backoff.Nth(tries-1, firstPause, min(max(limit, lastPause), longestPause))
}

func (r *retryPace) end() { r.waiting.Add(-1) }
