// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/banyan-go/banyan/internal/httpserve"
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
	all, _ := ctx.Value(streamsKey{}).(*httpserve.Streams)
	ctx, cancel := context.WithCancelCause(ctx)
	if all == nil {
		return ctx, func() { cancel(nil) }
	}
	s := all.Add(cancel)
	return ctx, func() {
		cancel(nil)
		all.Remove(s)
	}
}

// streamsKey is the context key of the *httpserve.Streams of a request's service.
type streamsKey struct{}
