// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

const (
	// handlerExitTime is how long a handler may take to return after its connection was closed at shutdown.
	handlerExitTime = time.Second
	// handlerPoll is how often a wait reads the count. Polling keeps locks out of the path of a request.
	handlerPoll = 10 * time.Millisecond
)

// Handlers counts handlers that have not returned.
type Handlers struct{ atomic.Int64 }

// Await returns when no handler is running, or ctx is done.
func (h *Handlers) Await(ctx context.Context) {
	for h.Load() > 0 && ctx.Err() == nil {
		backoff.Sleep(ctx, handlerPoll)
	}
}

// Finish is Await, but then calls abort with the number of handlers that are left, and gives those a moment to return.
func (h *Handlers) Finish(ctx context.Context, abort func(left int64)) {
	h.Await(ctx)
	abort(h.Load())
	ctx, cancel := context.WithTimeout(context.Background(), handlerExitTime)
	defer cancel()
	h.Await(ctx)
}
