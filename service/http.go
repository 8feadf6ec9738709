// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

const defaultStopTimeout = 5 * time.Second

// server is an HTTP server of the service.
type server struct {
	httpserve.Server
	address string // with the port that was assigned
}

// serve serves HTTP from the first moment on, so that probes are answered while the node starts. If the server fails,
// its error is sent to failed. A server for clients limits its connections, and accepts them slowly under pressure.
func (s *Service) serve(flag, addr string, h http.Handler, l httpserve.Limits, forClients bool, failed chan<- error) (server, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return server{}, inUse(err, flag)
	}
	srv := httpserve.NewServer(s.requestContext(context.Background()), h, l, logqueue.Of(s.Node))
	if forClients {
		listener = srv.Limit(s.admission.Listener(listener, pressure.Of(s.Node), s.queueTimeout), s.connections)
	}
	go func() { // exits when the server is closed
		if err := srv.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			failed <- fmt.Errorf("%s: %w", flag, err)
		}
	}()
	return server{srv, listener.Addr().String()}, nil
}

// stopper returns a function that waits for the requests in progress, WebSockets included, and then cancels those that
// are left. That is not a failure of the service.
func (s *Service) stopper(srv server, timeout time.Duration) func() error {
	return sync.OnceValue(func() error { return srv.Stop(&s.handlers, timeout, s.warnUnfinished) })
}

func (s *Service) warnUnfinished(handlers int64) {
	if handlers > 0 {
		logqueue.Of(s.Node).Warn("closing connections that have not finished", "requests", handlers,
			"remedy", "close sockets with service.UntilDrain, or raise -http-stop-timeout")
	}
}

// handler serves the health endpoints, and the routes once the service is ready.
func (s *Service) handler(l httpserve.Limits) http.Handler {
	mux, recorder, counts := http.NewServeMux(), latency.Of(s.Node), live.Of(s.Node)
	mux.Handle("/health/", s.probes())
	mux.Handle("/", s.countResponses(func(w http.ResponseWriter, r *http.Request) {
		if httpserve.IsSurplus(r) {
			Answer(w, nil, errTooManyConnections)
			return
		}
		if !s.ready.Load() {
			Answer(w, nil, outcome.ErrStarting)
			return
		}
		if !s.proxied.Load() && len(r.Header[routeHeader]) > 0 {
			s.proxied.Store(true)
		}
		began := recorder.Start() // the wait in the queue is part of the latency
		x := w.(*exchange)
		if !s.admit(x, r) {
			return
		}
		defer x.leave()
		x.counts = counts
		defer x.endStream()
		s.handlers.Add(1)
		defer s.handlers.Add(-1)
		r.Pattern = "" // the program's mux sets its own
		r = x.serveWork(s.routes, r)
		if x.Status() != http.StatusSwitchingProtocols && !httpserve.IsEventStream(w.Header()) {
			recorder.Observe(latency.Labels{Operation: latency.HTTP, Name: cmp.Or(r.Pattern, "unmatched")}, began)
		}
	}))
	return withRouteHints(withLimits(mux, l), s.Node.Name())
}

// probes returns the node's one handler of health checks, so that the observer runs them once.
func (s *Service) probes() http.Handler {
	s.probesOnce.Do(func() { s.probesHandler = health.Handler(s.Node, s.healthOptions()) })
	return s.probesHandler
}

func (s *Service) healthOptions() health.Options {
	return health.Options{Cluster: true, Checks: []func(context.Context) error{
		func(context.Context) error {
			if what := s.waiting.Load(); !s.ready.Load() && what != nil {
				return errors.New("the service is starting: it is waiting for " + *what + dbHooks.Awaited(s.Node))
			} else if !s.ready.Load() {
				return outcome.ErrStarting
			}
			if s.stopping() && !s.Node.Draining(s.Node.Name()) { // a drain is reported as such
				return errors.New("the service is stopping")
			}
			if err := s.alarms.Isolated(); err != nil {
				return err
			}
			if err := placeHooks.CommitsOf(s.Placer).CommitsRefused(); err != nil {
				return err
			}
			if err := nodeHooks.RestartFailure(s.Node); err != nil {
				return err
			}
			return dbHooks.CaughtUp(s.DB)
		}}}
}

// requestContext adds the node and its streams to ctx.
func (s *Service) requestContext(ctx context.Context) context.Context {
	return context.WithValue(s.Node.Context(ctx), streamsKey{}, &s.streams)
}

// Ready returns nil if the node is ready to accept work, and otherwise an error with the reasons. /health/ready reports
// the same result.
func (s *Service) Ready(ctx context.Context) error {
	if !s.ready.Load() {
		return outcome.ErrStarting
	}
	why := health.Ready(s.Node.Context(ctx), s.Node, s.healthOptions())
	if len(why) > 0 {
		return errors.New(strings.Join(why, "; "))
	}
	return nil
}

// statusClientGone is counted, as nginx logs it, for a request that failed because its client had given up.
const statusClientGone = 499

// countResponses counts the statuses of h, and a panic as 500. It must run inside withLimits.
func (s *Service) countResponses(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusInternalServerError
		defer func() {
			if status < len(s.stats.Responses) {
				s.stats.Responses[status].Add(1)
			}
		}()
		h(w, r)
		x := w.(*exchange)
		status = cmp.Or(x.Status(), http.StatusOK)
		if gone := x.abandoned || r.Context().Err() != nil; gone && status > http.StatusInternalServerError {
			status = statusClientGone
		}
	})
}
