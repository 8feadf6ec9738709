// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service/internal/admission"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// The limits of one node.
const (
	maxGatewayCalls = 10_000
	maxGatewayWaits = 100_000
)

// Host is what a gateway needs of its service.
type Host struct {
	Node      *banyan.Node
	Admission *admission.Control
	Ready     func() bool
	// RPC is called once the service is ready. It returns nil without -erlang.
	RPC func() *rpc.Server
	// UntilDrain returns the context of a wait.
	UntilDrain func() (context.Context, context.CancelFunc)
}

var nodeHooks = friend.Of[banyan.Node]()

// Gateway is what survives a restart of the process.
type Gateway struct {
	host       Host
	targets    map[string]placehook.Target // by the name of a kind or singleton
	operations map[exposed.ID]exposed.Operation

	cluster atomic.Pointer[cluster.Cluster] // nil until the node has joined
	calls   inProgress                      // without waits, and with the program's functions of rpc
	waits   atomic.Int32
	clients *gatewayClients
}

// gatewayServer is the state of the process.
type gatewayServer struct {
	*Gateway
	waiting map[banyan.Reference]context.CancelFunc // by the monitor of the caller
}

// waitEnded tells the process to stop monitoring a caller.
type waitEnded struct{ Monitor banyan.Reference }

// Start starts the process, which is restarted after each exit until the node stops.
func Start(host Host, targets map[string]placehook.Target, operations map[exposed.ID]exposed.Operation) (*Gateway, error) {
	g := &Gateway{host: host, targets: targets, operations: operations}
	g.clients = nodelocal.Shared[gatewayClients](host.Node)
	_, err := nodeHooks.KeepRunning(context.Background(), host.Node, string(term.Gateway), func() (banyan.PID, error) {
		server := &gatewayServer{Gateway: g, waiting: map[banyan.Reference]context.CancelFunc{}}
		ref, err := banyan.SpawnState(host.Node, server, banyan.Name(term.Gateway))
		return ref.PID(), err
	})
	return g, err
}

const (
	overloadedText = "the node is overloaded: not delivered"
	stoppingText   = "the node is stopping: not delivered"
)

// TermCall implements banyan.TermCaller. Each request runs in a goroutine of its own.
func (g *gatewayServer) TermCall(self *banyan.Self, request any) (any, error) {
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
	case !g.host.Ready():
		return r.fail(classUnavailable, outcome.ErrStarting.Error()), nil
	case r.waits():
		return g.beginWait(self, r), nil
	}
	if refusal := g.calls.enter(maxGatewayCalls); refusal != "" {
		return r.fail(classUnavailable, refusal), nil
	}
	reply := banyan.Defer[any](self)
	self.Go(func(ctx context.Context) error {
		defer g.calls.leave()
		_ = reply.Reply(g.answer(ctx, r)) // the caller may have gone
		return nil
	})
	return nil, nil
}

// beginWait runs a request that lasts until something changes, the node drains, or its caller exits. It returns a
// refusal, or nil if it has deferred the reply.
func (g *gatewayServer) beginWait(self *banyan.Self, r *gatewayRequest) any {
	if g.status() != statusUp { // a drain waits for every reply
		return r.fail(classUnavailable, httpserve.ErrDraining.Error())
	}
	if g.waits.Load() >= maxGatewayWaits {
		return r.fail(classUnavailable, overloadedText)
	}
	g.waits.Add(1)
	wait, endWait := g.host.UntilDrain()
	var monitor banyan.Reference
	if !r.caller.IsZero() {
		monitor = self.Monitor(r.caller)
		g.waiting[monitor] = endWait
	}
	pid := self.PID()
	reply := banyan.Defer[any](self)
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
func (g *gatewayServer) Info(self *banyan.Self, m any) error {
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
func (g *Gateway) answer(ctx context.Context, r *gatewayRequest) (result any) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout) // the wait in the queue counts
	defer cancel()
	t := g.host.Admission.Enter(ctx, time.Now())
	if t == 0 {
		return r.fail(classUnavailable, overloadedText)
	}
	if r.waits() { // like a stream, it stops counting once it has begun
		g.host.Admission.Leave(t)
	} else {
		defer g.host.Admission.Leave(t)
	}
	if p := guard.Call(func() { result = g.run(ctx, r) }); p != nil {
		return r.failure(r.classify((*banyan.PanicError)(p)))
	}
	return result
}

// Inspect implements banyan.Inspector.
func (g *gatewayServer) Inspect() any {
	return map[string]int{"running": g.calls.count() + int(g.waits.Load())}
}
