// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net"
	"time"
)

type connectTimeKey struct{}

// WithConnectTime returns a context with which Join and Who give a host only d to accept the connection. The handshake
// keeps its own timeout.
func WithConnectTime(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, connectTimeKey{}, d)
}

func (t *transport) connect(ctx context.Context, addr string) (net.Conn, error) {
	if d, ok := ctx.Value(connectTimeKey{}).(time.Duration); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d)
		defer cancel()
	}
	return t.net.Dial(ctx, addr)
}
