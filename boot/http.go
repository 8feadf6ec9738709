// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

const (
	// requestDrainTime leaves half of a drain for the handover of processes.
	requestDrainTime = lifecycle.DrainTime / 2
	// requestStopTime, and the second that a canceled handler gets, fit into the default timeouts of a supervisor and
	// of Node.Stop.
	requestStopTime = 3 * time.Second
	// streamCloseTime is the longest period over which streams are canceled. It is less than requestStopTime.
	streamCloseTime = 2 * time.Second
)

// HTTP returns a child for a supervisor that serves handler on a TCP address, such as ":8080". List it after the
// children that the handler uses, so that it starts last and stops first. It fails to start if it cannot listen.
//
// The context of a request carries the node, so a handler passes r.Context() to [banyan.Call]. The child serves
// /health/live and /health/ready itself: see [health.Handler].
//
// When the node drains, it reports that it is not ready, and the drain waits up to 10 seconds for the requests that
// are running. New requests are still served. When the child stops, it closes its listener, gives requests 3 seconds,
// and then cancels them. The context of a stream, which is a flushed text/event-stream or a hijacked connection such as
// a WebSocket, is canceled when a drain or stop begins, so that its client connects to another node. Many streams are
// canceled over up to 2 seconds. A drain does not wait for their handlers.
//
// The limits are the defaults of package service. Reading a body of more than 32 MiB fails with an
// [http.MaxBytesError]: see [Unlimited]. A client has 10 seconds to send a header, and 30 seconds to send each 4 KiB of
// a body or to read each 32 KiB of a response. A handler can set other deadlines with [http.ResponseController]. An
// idle connection closes after 2 minutes. A node has at most as many connections as its limit of open files allows,
// less a reserve. Beyond that it serves only health checks, responds with 503, and raises an alarm.
func HTTP(address string, handler http.Handler, ready health.Options, opts ...supervisor.ChildOption) supervisor.Spec {
	return supervisor.Worker("http "+address, func(_ context.Context, self *banyan.Self) (*httpServer, error) {
		if handler == nil {
			return nil, fmt.Errorf("boot: serve HTTP on %s: the handler is nil", address)
		}
		listener, release, err := listenAfterPredecessor(self, address)
		if err != nil {
			return nil, fmt.Errorf("boot: serve HTTP on %s: %w", address, err)
		}
		return startHTTP(self, listener, release, handler, health.Handler(self.Node(), ready)), nil
	}, opts...)
}

// Unlimited exempts a route of [HTTP] from the size limit of a body and from the 30-second timeouts, for large uploads
// and request streams. The handler should then set its own limits.
//
//	mux.Handle("PUT /videos/{id}", boot.Unlimited(upload))
func Unlimited(h http.Handler) http.Handler { return httpserve.Unlimited(h) }

// httpServer is the state of the child.
type httpServer struct {
	node           *banyan.Node
	routes, health http.Handler
	sockets        context.Context    // done when hijacked connections must close
	stop           context.CancelFunc // begins the shutdown
	stopped        chan struct{}      // closed when the server has shut down

	running httpserve.Handlers // of routes, including streams
	// batch counts the requests that have begun since the last drain did, without streams. A drain replaces it, so that
	// later requests do not prolong the wait.
	batch   atomic.Pointer[httpserve.Handlers]
	streams httpserve.Streams
}

func startHTTP(self *banyan.Self, listener net.Listener, release func(), routes, probes http.Handler) *httpServer {
	node := self.Node()
	serving, stop := context.WithCancel(self.Context())
	sockets, closeSockets := context.WithCancel(context.Background())
	s := &httpServer{node: node, routes: routes, health: probes, sockets: sockets, stop: stop, stopped: make(chan struct{})}
	s.streams.Longest = streamCloseTime
	s.batch.Store(new(httpserve.Handlers))
	base := node.Context(context.Background()) // requests outlive the context of the process
	server := httpserve.NewServer(base, s, httpserve.DefaultLimits(), logqueue.Of(node))
	listener = server.Limit(listener, connectionsOf(node))
	removeHook := clusterhook.OnDrain(node, s.drain)
	self.Go(func(context.Context) error {
		defer release() // Serve closes the listener, even after an earlier shutdown
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("boot: serve HTTP on %s: %w", listener.Addr(), err)
		}
		return nil
	})
	self.Go(func(context.Context) error { // not in Terminate, which a kill skips
		defer close(s.stopped)
		<-serving.Done()
		if published, ok := probes.(interface{ Withdraw() }); ok { // its checks are no longer the node's
			published.Withdraw()
		}
		removeHook()
		s.streams.Stop()
		_ = server.Stop(&s.running, requestStopTime, func(left int64) { // its only error is that of closing the listener
			if left > 0 {
				logqueue.Of(node).Warn("canceling HTTP requests that have not finished", "requests", left)
			}
			closeSockets()
		})
		_ = listener.Close() // Serve may not have begun
		return nil
	})
	return s
}

// limitSetup is a node-local value.
type limitSetup struct{ sync.Once }

// connectionsOf returns the limit that all servers of a node share, also across their restarts.
func connectionsOf(node *banyan.Node) *httpserve.Connections {
	nodelocal.Shared[limitSetup](node).Do(func() {
		if nodelocal.Get[*httpserve.Connections](node) != nil { // a service has set it
			return
		}
		limit := httpserve.NewConnections(0, httpserve.OpenFiles())
		if monitor := sysmon.Of(node); monitor != nil {
			limit.Watch(monitor)
		}
		nodelocal.Set(node, limit)
	})
	return nodelocal.Get[*httpserve.Connections](node)
}

// Terminate waits for the shutdown.
func (s *httpServer) Terminate(*banyan.Self, error) {
	s.stop()
	<-s.stopped
}

// ServeHTTP serves the health endpoints and the routes, within the limits.
func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.node.Draining(s.node.Name()) {
		w.Header().Set("Connection", "close")
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	x := &exchange{server: s, cancel: cancel}
	r = r.WithContext(context.WithValue(ctx, httpserve.ExchangeKey{}, x))
	x.Begin(w, r, httpserve.DefaultLimits())
	defer x.End(r)
	switch {
	case r.URL.Path == "/health/live", r.URL.Path == "/health/ready":
		s.health.ServeHTTP(&x.Exchange, r)
	case httpserve.IsSurplus(r):
		w.Header().Set("Retry-After", "1")
		http.Error(&x.Exchange, httpserve.TooManyConnections, http.StatusServiceUnavailable)
	default:
		s.serveRoute(x, r)
	}
}

func (s *httpServer) serveRoute(x *exchange, r *http.Request) {
	s.running.Add(1)
	defer s.running.Add(-1)
	x.batch = s.batch.Load()
	x.batch.Add(1)
	defer x.finish()
	s.routes.ServeHTTP(x, r)
}

// drain waits for the requests that are running now. Those that take too long continue until the stop.
func (s *httpServer) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestDrainTime)
	defer cancel()
	batch := s.batch.Swap(new(httpserve.Handlers))
	s.streams.Drain(ctx)
	batch.Await(ctx)
	return nil
}
