// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// HeaderTimeout is the longest time that a client gets to send a header.
const HeaderTimeout = 10 * time.Second

// Limits bound what a client can make a server hold. Zero means no limit.
type Limits struct {
	MaxBody      int64
	StallTimeout time.Duration // for the header, each readQuantum of the body, and each WriteQuantum of the response
	IdleTimeout  time.Duration
}

// DefaultLimits returns the limits of a server for clients.
func DefaultLimits() Limits {
	return Limits{MaxBody: 32 << 20, StallTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute}
}

// Server is an HTTP server that can cancel its requests.
type Server struct {
	*http.Server
	cancel context.CancelFunc // the contexts of all requests
}

// ConnKey is the context key of a request's net.Conn.
type ConnKey struct{}

// NewServer returns a server whose requests have contexts that derive from base. It applies the limits of a connection.
// The handler applies those of a request, with an [Exchange].
func NewServer(base context.Context, h http.Handler, l Limits, log *slog.Logger) Server {
	base, cancel := context.WithCancel(base)
	return Server{cancel: cancel, Server: &http.Server{
		Handler:           h,
		ReadHeaderTimeout: min(cmp.Or(l.StallTimeout, HeaderTimeout), HeaderTimeout),
		IdleTimeout:       l.IdleTimeout,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelError),
		BaseContext:       func(net.Listener) context.Context { return base },
		ConnContext:       withConn,
	}}
}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, ConnKey{}, conn)
}

// surplusKey is the context key of a connection beyond the limit.
type surplusKey struct{}

// TooManyConnections is the text of the response to a request that [IsSurplus].
const TooManyConnections = "the node has too many connections"

// IsSurplus reports whether a request has come on a connection beyond the limit. Refuse it, unless it is a probe.
func IsSurplus(r *http.Request) bool { return r.Context().Value(surplusKey{}) != nil }

// Limit counts the connections of l in c, and returns the listener for Serve. A surplus connection closes after its
// first response.
func (s Server) Limit(l net.Listener, c *Connections) net.Listener {
	s.ConnState = c.connState
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if c.isSurplus(conn) {
			ctx = context.WithValue(ctx, surplusKey{}, true)
		}
		return withConn(ctx, conn)
	}
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if IsSurplus(r) {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
	return c.listener(l)
}

// Abort cancels the requests, and closes the listener and the connections that have not been hijacked.
func (s Server) Abort() error {
	s.cancel()
	return s.Close()
}

// Stop closes the listener, waits up to timeout for the running handlers, and then aborts. Just before that, it calls
// expired with the number of handlers that are left.
func (s Server) Stop(running *Handlers, timeout time.Duration, expired func(left int64)) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = s.Shutdown(ctx) // it does not know of hijacked connections, so the handlers are counted instead
	running.Finish(ctx, func(left int64) {
		expired(left)
		err = s.Abort()
	})
	return err
}
