// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// UntilDrain returns a context for a WebSocket or another long-lived response. It is canceled when the node drains or
// stops, and the handler should then close its connection, so that the client connects to another node. [Stream] and
// [Events] do that.
//
// So that clients do not all reconnect at once, the node cancels these contexts at random times. The period is 5 ms
// times the number of open contexts, and at most -http-stop-timeout. The node keeps serving them meanwhile. ctx must be
// the context of a request, or derive from it.
//
//	ctx, cancel := service.UntilDrain(r.Context())
//	defer cancel()
func UntilDrain(ctx context.Context) (context.Context, context.CancelFunc) {
	all, _ := ctx.Value(streamsKey{}).(*streams)
	ctx, cancel := context.WithCancelCause(ctx)
	if all == nil {
		return ctx, func() { cancel(nil) }
	}
	s := all.add(cancel)
	return ctx, func() {
		cancel(nil)
		all.remove(s)
	}
}

// streamsKey is the context key of the *streams of a request's service.
type streamsKey struct{}

// closeInterval is the mean time between the closing of two streams, unless there are too many for that.
const closeInterval = 5 * time.Millisecond

// streams has the contexts of UntilDrain.
type streams struct {
	longest time.Duration // period over which they are closed; set before the service runs

	mu       sync.Mutex
	open     map[*stream]struct{}
	closedBy time.Time // the end of the latest period
	stopping bool      // new streams are closed too. After another drain they stay: their client has no other node.
}

type stream struct {
	cancel  context.CancelCauseFunc
	closing *time.Timer // nil until a drain; guarded by streams.mu
}

func (all *streams) add(cancel context.CancelCauseFunc) *stream {
	s := &stream{cancel: cancel}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.open == nil {
		all.open = map[*stream]struct{}{}
	}
	all.open[s] = struct{}{}
	if all.stopping {
		s.closeWithin(time.Until(all.closedBy))
	}
	return s
}

func (all *streams) remove(s *stream) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.open, s)
	if s.closing != nil {
		s.closing.Stop()
	}
}

func (s *stream) closeWithin(period time.Duration) {
	s.closing = time.AfterFunc(rand.N(max(period, 1)), func() { s.cancel(outcome.ErrDraining) })
}

// stop begins to close all streams, and those that are opened later.
func (all *streams) stop() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.stopping = true
	all.beginClosing()
}

// beginClosing is called with mu held.
func (all *streams) beginClosing() {
	period := min(time.Duration(len(all.open))*closeInterval, all.longest)
	end := time.Now().Add(period)
	for s := range all.open {
		if s.closing != nil {
			continue
		}
		s.closeWithin(period)
		if end.After(all.closedBy) {
			all.closedBy = end
		}
	}
}

// drain closes the streams that are open, and returns when all have been canceled or ctx is done.
func (all *streams) drain(ctx context.Context) {
	all.mu.Lock()
	all.beginClosing()
	wait := time.Until(all.closedBy)
	all.mu.Unlock()
	if wait > 0 {
		pace.Sleep(ctx, wait)
	}
}
