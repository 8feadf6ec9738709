// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/term"
)

// A client sends each node a heartbeat twice a second. The answer tells it the node's status and the other nodes. The
// heartbeat tells the node whom to notify of a stop, and who runs jobs.

// The status of a node.
const (
	statusStarting etf.Atom = "starting"
	statusUp       etf.Atom = "up"
	statusDraining etf.Atom = "draining" // it serves calls, but other nodes should be preferred
	statusStopping etf.Atom = "stopping"
)

const (
	maxGatewayClients = 10_000
	// clientSilence is how long after its last heartbeat a client gets no more jobs.
	clientSilence = 2 * time.Second
	// clientMemory is how long it is remembered.
	clientMemory = time.Minute
	// clientWait is how long a starting node waits for the clients of its peers.
	clientWait = 3 * time.Second
)

// gatewayClient is the content of a heartbeat.
type gatewayClient struct {
	Client    banyan.PID `etf:",required"`
	Discovers bool       // it connects to the nodes that it learns of
	Runner    banyan.PID `etf:",nil"` // of jobs
	Workers   []etf.Atom // the modules that the runner accepts
}

type heardClient struct {
	gatewayClient
	at time.Time
}

type gatewayClients struct {
	mu      sync.Mutex
	heard   map[banyan.PID]heardClient
	swept   time.Time
	running map[banyan.PID]int // this node's jobs, by runner
	missing map[etf.Atom]missingWorker
}

func init() { banyan.RegisterType[gatewayClient]("#{}") }

func (g *Gateway) status() etf.Atom {
	idle, _ := g.calls.closed()
	switch {
	case idle != nil:
		return statusStopping
	case !g.host.Ready():
		return statusStarting
	case g.host.Node.Draining(g.host.Node.Name()):
		return statusDraining
	}
	return statusUp
}

// hello answers a heartbeat.
func (g *Gateway) hello(request etf.Map) any {
	var c gatewayClient
	if err := etf.FromTerm(request, &c, nil); err != nil {
		return new(gatewayRequest).fail(classInvalid, err.Error())
	}
	g.clients.hear(c, time.Now())
	return okTerm(etf.Map{{Key: etf.Atom("nodes"), Value: g.peers()}, {Key: etf.Atom("status"), Value: g.status()}})
}

// peers returns the other members of the cluster, as far as the node knows them.
func (g *Gateway) peers() (names []banyan.Atom) {
	c := g.cluster.Load()
	if c == nil {
		return nil
	}
	for m := range c.Members() {
		if !m.State.Over() && m.Name != g.host.Node.Name() {
			names = append(names, m.Name)
		}
	}
	return names
}

func (all *gatewayClients) hear(c gatewayClient, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.heard == nil {
		all.heard = map[banyan.PID]heardClient{}
		all.running = map[banyan.PID]int{}
	}
	if now.Sub(all.swept) > clientSilence {
		all.swept = now
		maps.DeleteFunc(all.heard, func(_ banyan.PID, c heardClient) bool { return now.Sub(c.at) > clientMemory })
	}
	if _, known := all.heard[c.Client]; known || len(all.heard) < maxGatewayClients {
		all.heard[c.Client] = heardClient{c, now}
	}
}

func (all *gatewayClients) all() []banyan.PID {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Collect(maps.Keys(all.heard))
}

// discovering returns the live clients that connect to new nodes.
func (all *gatewayClients) discovering(now time.Time) (pids []banyan.PID) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for pid, c := range all.heard {
		if c.Discovers && now.Sub(c.at) < clientSilence {
			pids = append(pids, pid)
		}
	}
	return pids
}

// AwaitClients returns when the clients of the other nodes have connected to this one, or after clientWait. What its
// processes published to Phoenix.PubSub before that would not reach them. g may be nil.
func (g *Gateway) AwaitClients(ctx context.Context, c *cluster.Cluster) {
	if g == nil {
		return
	}
	g.cluster.Store(c)
	ctx, cancel := context.WithTimeout(ctx, clientWait)
	defer cancel()
	missing := g.clientsOfPeers(ctx)
	for {
		for _, pid := range g.clients.all() {
			delete(missing, pid.Node)
		}
		if len(missing) == 0 {
			return
		}
		if ctx.Err() != nil {
			logqueue.Of(g.host.Node).Warn("starting without all Elixir clients", "missing", slices.Sorted(maps.Keys(missing)))
			return
		}
		backoff.Sleep(ctx, 20*time.Millisecond)
	}
}

// clientsOfPeers returns the Erlang nodes that have a client. A peer that is silent or older is skipped.
func (g *Gateway) clientsOfPeers(ctx context.Context) map[banyan.Atom]bool {
	ctx, cancel := context.WithTimeout(ctx, clientWait/3)
	defer cancel()
	question := banyan.Ask[etf.Tuple]{Term: etf.Map{{Key: etf.Atom("op"), Value: etf.Atom(verbClients)}}}
	peers := g.peers()
	answers := make([][]banyan.PID, len(peers))
	var asking sync.WaitGroup
	for i, peer := range peers {
		asking.Go(func() {
			answer, err := banyan.Call(ctx, banyan.At[banyan.Foreign](term.Gateway, peer), question)
			if err == nil && len(answer) == 2 {
				_ = etf.FromTerm(answer[1], &answers[i], nil) // any other answer names no client
			}
		})
	}
	asking.Wait()
	nodes := map[banyan.Atom]bool{}
	for _, pid := range slices.Concat(answers...) {
		nodes[pid.Node] = true
	}
	return nodes
}
