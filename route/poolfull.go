// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
)

// The processes of a pool have the same limits of mailboxes, connections and nodes as the program. So a message that
// was refused is repeated: with these functions if its sender may wait, and otherwise at the next tick.

const (
	fullPoll = 50 * time.Millisecond
	// maxFullTime is how long a call is repeated. The caller may be what keeps the other node full.
	maxFullTime = 30 * time.Second
)

// sendWhileFull repeats send, for up to limit, while it fails for lack of capacity.
func sendWhileFull(ctx context.Context, limit time.Duration, send func() error) error {
	began := time.Now()
	for {
		err := send()
		if !pace.Full(err) || time.Since(began) >= limit {
			return err
		}
		if !backoff.Sleep(ctx, fullPoll) {
			return err
		}
	}
}

// callWhileFull is sendWhileFull for a call.
func callWhileFull[R any](ctx context.Context, call func() (R, error)) (reply R, err error) {
	err = sendWhileFull(ctx, maxFullTime, func() error {
		reply, err = call()
		return err
	})
	return reply, err
}
