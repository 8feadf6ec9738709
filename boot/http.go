// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	headerTimeout = 10 * time.Second
	readTimeout   = time.Minute
	idleTimeout   = 2 * time.Minute
	// requestDrainTime leaves half of a drain for the handover of processes.
	requestDrainTime = lifecycle.DrainTime / 2
	// requestStopTime and handlerExitTime together fit into the default timeouts of a supervisor and of Node.Stop.
	requestStopTime = 3 * time.Second
	handlerExitTime = time.Second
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
// a WebSocket, is canceled as soon as a drain or stop begins, so that its client connects to another node.
//
// A client has 10 seconds to send a header, a minute to send a whole request, and 30 seconds to read each 32 KiB of a
// response. An idle connection closes after 2 minutes. A handler can set other deadlines with
// [http.ResponseController].
func HTTP(address string, handler http.Handler, ready health.Options, opts ...supervisor.ChildOption) supervisor.Spec {
	return supervisor.Worker("http "+address, func(_ context.Context, self *banyan.Self) (*httpServer, error) {
		if handler == nil {
			return nil, fmt.Errorf("boot: serve HTTP on %s: the handler is nil", address)
		}
		listener, err := lifecycle.Listen(self.Node(), address)
		if err != nil {
			return nil, fmt.Errorf("boot: serve HTTP on %s: %w", address, err)
		}
		return startHTTP(self, listener, handler, health.Handler(self.Node(), ready)), nil
	}, opts...)
}

// httpServer is the state of the child. Its fields do not change after the start.
type httpServer struct {
	node           *banyan.Node
	routes, health http.Handler
	requests       requests
	stop           context.CancelFunc // begins the shutdown
	stopped        chan struct{}      // closed when the server has shut down
}

func startHTTP(self *banyan.Self, listener net.Listener, routes, probes http.Handler) *httpServer {
	node := self.Node()
	serving, stop := context.WithCancel(self.Context())
	s := &httpServer{node: node, routes: routes, health: probes, stop: stop, stopped: make(chan struct{})}
	base, abort := context.WithCancel(node.Context(context.Background())) // requests outlive the context of the process
	server := &http.Server{
		Handler:           s,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          slog.NewLogLogger(logqueue.Of(node).Handler(), slog.LevelError),
		BaseContext:       func(net.Listener) context.Context { return base },
	}
	removeHook := clusterhook.OnDrain(node, s.drain)
	self.Go(func(context.Context) error {
		if err := server.Serve(clientListener{listener, base}); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("boot: serve HTTP on %s: %w", listener.Addr(), err)
		}
		return nil
	})
	self.Go(func(context.Context) error { // not in Terminate, which a kill skips
		defer close(s.stopped)
		<-serving.Done()
		removeHook()
		s.shutdown(server, abort)
		_ = listener.Close() // Serve may not have begun
		return nil
	})
	return s
}

// Terminate waits for the shutdown.
func (s *httpServer) Terminate(*banyan.Self, error) {
	s.stop()
	<-s.stopped
}

// ServeHTTP serves the health endpoints, and tracks all other requests.
func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.draining() {
		w.Header().Set("Connection", "close")
	}
	if r.URL.Path == "/health/live" || r.URL.Path == "/health/ready" {
		s.health.ServeHTTP(w, r)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	x := &exchange{ResponseWriter: w, server: s, cancel: cancel, done: make(chan struct{})}
	s.requests.add(x)
	defer s.requests.remove(x)
	r = r.WithContext(ctx)
	defer func() {
		if r.MultipartForm != nil { // the server sees only the original request
			_ = r.MultipartForm.RemoveAll()
		}
	}()
	s.routes.ServeHTTP(x, r)
}

func (s *httpServer) draining() bool { return s.node.Draining(s.node.Name()) }

// drain waits for the requests that are running now. Those that take too long continue until the stop.
func (s *httpServer) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestDrainTime)
	defer cancel()
	s.requests.cancelStreams()
	s.requests.await(ctx, func(x *exchange) bool { return !x.stream })
	return nil
}

func (s *httpServer) shutdown(server *http.Server, abort context.CancelFunc) {
	all := func(*exchange) bool { return true }
	ctx, cancel := context.WithTimeout(context.Background(), requestStopTime)
	defer cancel()
	s.requests.close()
	_ = server.Shutdown(ctx) // it does not know of hijacked connections, so the handlers are awaited too
	if left := s.requests.await(ctx, all); left > 0 {
		logqueue.Of(s.node).Warn("canceling HTTP requests that have not finished", "requests", left)
	}
	abort()
	_ = server.Close() // its only error is that of the listener, which is already closed
	ctx, cancel = context.WithTimeout(context.Background(), handlerExitTime)
	defer cancel()
	s.requests.await(ctx, all)
}
