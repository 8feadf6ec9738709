// SPDX-License-Identifier: Apache-2.0

package service

// The gateway is one process on each node, through which Erlang and Elixir use the service. docs/protocol.md describes
// its messages, and ADR 040 the reasons.
//
//	gateway_request.go  turns a term into something to run
//	gateway_result.go   turns the outcome into a term
//	gateway_rpc.go      runs the functions of package rpc
//	gateway_clients.go  knows the clients by their heartbeats
//	gateway_drain.go    lets requests finish before the node stops

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/place"
)

// The limits of one node.
const (
	maxGatewayCalls = 10_000
	maxGatewayWaits = 100_000
)

// gateway is what survives a restart of the process.
type gateway struct {
	s          *Service
	targets    map[string]placehook.Target // by the name of a kind or singleton
	operations map[exposed.ID]exposed.Operation

	cluster atomic.Pointer[cluster.Cluster] // nil until the node has joined
	calls   inProgress                      // without waits, and with the program's functions of rpc
	waits   atomic.Int32
	clients *gatewayClients
}

// gatewayServer is the state of the process.
type gatewayServer struct {
	*gateway
	waiting map[banyan.Reference]context.CancelFunc // by the monitor of the caller
}

// waitEnded tells the process to stop monitoring a caller.
type waitEnded struct{ Monitor banyan.Reference }

func (s *Service) startGateway(placed []place.Placed, operations map[exposed.ID]exposed.Operation) error {
	g := &gateway{s: s, targets: placeHooks.Targets(placed), operations: operations}
	g.clients = nodelocal.Shared[gatewayClients](s.Node)
	s.gateway.Store(g)
	return keepRunning(s.Node, term.Gateway, func() (banyan.PID, error) {
		server := &gatewayServer{gateway: g, waiting: map[banyan.Reference]context.CancelFunc{}}
		ref, err := banyan.SpawnState(s.Node, server, banyan.Name(term.Gateway))
		return ref.PID(), err
	})
}

const (
	overloadedText = "the node is overloaded: not delivered"
	stoppingText   = "the node is stopping: not delivered"
)

// TermCall implements banyan.TermCaller. Each request runs in a goroutine of its own.
func (g *gatewayServer) TermCall(self *banyan.Self, request any) (any, error) { //lint:any terms
	switch verbOf(request) {
	case verbHello:
		return g.hello(request.(etf.Map)), nil
	case verbClients:
		return okTerm(g.clients.discovering(time.Now())), nil
	}
	r, err := g.parse(request)
	r.caller = self.Caller()
	switch {
	case err != nil:
		return r.fail(classInvalid, err.Error()), nil
	case !g.s.ready.Load():
		return r.fail(classUnavailable, errStarting.Error()), nil
	case r.waits():
		return g.beginWait(self, r), nil
	}
	if refusal := g.calls.enter(maxGatewayCalls); refusal != "" {
		return r.fail(classUnavailable, refusal), nil
	}
	reply := banyan.Defer[any](self) //lint:any a term
	self.Go(func(ctx context.Context) error {
		defer g.calls.leave()
		_ = reply.Reply(g.answer(ctx, r)) // the caller may have gone
		return nil
	})
	return nil, nil
}

// beginWait runs a request that lasts until something changes, the node drains, or its caller exits. It returns a
// refusal, or nil if it has deferred the reply.
func (g *gatewayServer) beginWait(self *banyan.Self, r *gatewayRequest) any { //lint:any a term
	if g.status() != statusUp { // a drain waits for every reply
		return r.fail(classUnavailable, errDraining.Error())
	}
	if g.waits.Load() >= maxGatewayWaits {
		return r.fail(classUnavailable, overloadedText)
	}
	g.waits.Add(1)
	wait, endWait := UntilDrain(g.s.requestContext(context.Background()))
	var monitor banyan.Reference
	if !r.caller.IsZero() {
		monitor = self.Monitor(r.caller)
		g.waiting[monitor] = endWait
	}
	pid := self.PID()
	reply := banyan.Defer[any](self) //lint:any a term
	self.Go(func(process context.Context) error {
		defer g.waits.Add(-1)
		defer endWait()
		defer context.AfterFunc(process, endWait)()
		_ = reply.Reply(g.answer(wait, r))                // the caller may have gone
		_ = banyan.Send(process, pid, waitEnded{monitor}) // else the caller's exit cleans up
		return nil
	})
	return nil
}

// Info implements banyan.InfoHandler.
func (g *gatewayServer) Info(self *banyan.Self, m any) error { //lint:any of InfoHandler
	switch m := m.(type) {
	case banyan.Down:
		if endWait, ok := g.waiting[m.Monitor]; ok {
			endWait()
			delete(g.waiting, m.Monitor)
		}
	case waitEnded:
		if _, ok := g.waiting[m.Monitor]; ok {
			self.Demonitor(m.Monitor)
			delete(g.waiting, m.Monitor)
		}
	}
	return nil
}

// answer admits a request and runs it.
func (g *gateway) answer(ctx context.Context, r *gatewayRequest) (result any) { //lint:any a term
	ctx, cancel := context.WithTimeout(ctx, r.timeout) // the wait in the queue counts
	defer cancel()
	t := g.s.admission.enter(ctx, time.Now())
	if t == 0 {
		return r.fail(classUnavailable, overloadedText)
	}
	if r.waits() { // like a stream, it stops counting once it has begun
		g.s.admission.leave(t)
	} else {
		defer g.s.admission.leave(t)
	}
	if p := guard.Call(func() { result = g.run(ctx, r) }); p != nil {
		return r.failure(r.classify((*banyan.PanicError)(p)))
	}
	return result
}

// Inspect implements banyan.Inspector.
func (g *gatewayServer) Inspect() any { //lint:any of Inspector
	return map[string]int{"running": g.calls.count() + int(g.waits.Load())}
}
