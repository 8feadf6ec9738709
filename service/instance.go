// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"

	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/place"
)

// instance is what a service runs on top of the database of one node. Run and package servicetest both use it, so
// options start and stop in the same order in tests and in production.
type instance struct {
	parts  *parts
	s      *Service
	stops  []func() error // in the order of their starts
	exited chan struct{}  // receives a value for each Running that has exited
}

// setup is a Provide or Before option.
type setup struct {
	provides dependencyKey // nil for Before
	run      func(context.Context, *instance) error
}

func (p *parts) newInstance(s *Service) *instance {
	return &instance{parts: p, s: s, exited: make(chan struct{}, len(p.setups))}
}

// startProcesses runs Provide and Before, and then starts the placed processes.
func (in *instance) startProcesses(ctx context.Context) (err error) {
	s := in.s
	setDependency(s.Node, s.DB)
	s.Cluster.OnDrain(func(ctx context.Context) error { // it is registered first, so it runs last
		s.finishRequests(ctx)
		return nil
	})
	for _, step := range in.parts.setups {
		if err := step.run(ctx, in); err != nil {
			return err
		}
	}
	s.Placer, err = place.Start(ctx, s.Cluster, s.DB, in.parts.placed...)
	if err != nil {
		return err
	}
	in.stops = append(in.stops, func() error { s.Placer.Close(); return nil })
	return nil
}

// before runs the function of a Before option and watches what it has started.
func (in *instance) before(ctx context.Context, f func(context.Context, *Service) (Running, error)) error {
	own, err := f(ctx, in.s)
	if err != nil || own == nil {
		return err
	}
	in.stops = append(in.stops, func() error { return errors.Join(own.Stop(context.Background()), own.Wait()) })
	go func() { // exits with own
		<-own.Done()
		in.exited <- struct{}{}
	}()
	return nil
}

// startServing runs Start and HTTP, and marks the service ready.
func (in *instance) startServing(ctx context.Context) error {
	for _, f := range in.parts.start {
		if err := f(ctx, in.s); err != nil {
			return err
		}
	}
	if in.parts.http != nil {
		in.s.routes = in.parts.http(in.s)
		if in.s.routes == nil {
			return errors.New("the function passed to service.HTTP returned a nil handler")
		}
		if wrap := in.parts.middleware; wrap != nil {
			in.s.routes = wrap(in.s, in.s.routes)
		}
	}
	in.s.ready.Store(true)
	return nil
}

func (in *instance) stop() (err error) {
	for _, stop := range slices.Backward(in.stops) {
		err = errors.Join(err, stop())
	}
	return err
}

// testInstance implements servicehook.Instance.
type testInstance struct{ *instance }

func (p *parts) newTestInstance(s *Service, placed []place.Placed) servicehook.Instance {
	build := *p
	build.placed, s.ending = placed, make(chan struct{})
	s.streams.Longest = defaultStopTimeout
	s.probes()
	return testInstance{build.newInstance(s)}
}

func (in testInstance) Start(ctx context.Context) error {
	if len(in.parts.exposed) > 0 {
		if err := in.s.startGateway(in.parts.placed, in.parts.exposed); err != nil {
			return err
		}
		in.s.gateway.Load().AwaitClients(ctx, in.s.Cluster)
	}
	if err := in.startProcesses(ctx); err != nil {
		return err
	}
	return in.startServing(ctx)
}

func (in testInstance) Handler() http.Handler {
	if in.parts.http == nil {
		return nil
	}
	mux := in.s.handler(httpserve.Limits{MaxBody: httpserve.DefaultLimits().MaxBody})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r.WithContext(in.s.requestContext(r.Context())))
	})
}

func (in testInstance) TCPHandler() func(context.Context, net.Conn) {
	if in.parts.tcp == nil {
		return nil
	}
	return in.serveTCP
}

func (in testInstance) Exited() <-chan struct{} { return in.exited }
func (in testInstance) BeginShutdown()          { in.s.beginShutdown() }
func (in testInstance) Stop() error             { return in.stop() }
func (in testInstance) Release()                { dependencies.Delete(in.s.Node) }
