// SPDX-License-Identifier: Apache-2.0

package restart

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

// maxDelay is as long as the runtime's clock allows.
const maxDelay = 100 * 365 * 24 * time.Hour

// Backoff is an exponential delay of restarts.
type Backoff struct{ First, Longest time.Duration }

// Validate returns an error that names the option.
func (b Backoff) Validate() error {
	if b.First <= 0 || b.Longest < b.First {
		return fmt.Errorf("invalid Backoff(%v, %v): use a positive delay, and a limit that is not shorter", b.First, b.Longest)
	}
	return nil
}

// Next returns the delay that follows last, which is 0 before the first restart.
func (b Backoff) Next(last, uptime time.Duration) time.Duration {
	if uptime >= b.Longest {
		return b.First
	}
	return backoff.Next(last, b.First, min(b.Longest, maxDelay))
}

// Jitter adds up to a fifth at random, so that children that have failed together do not restart together.
func Jitter(delay time.Duration) time.Duration { return delay + rand.N(delay/5+1) }
