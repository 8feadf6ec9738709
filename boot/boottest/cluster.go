// SPDX-License-Identifier: Apache-2.0

package boottest

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/listen"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/stophook"
)

var (
	simHooks  = friend.Of[banyantest.Sim]()
	nodeHooks = friend.Of[banyan.Node]()
)

// Sim is a cluster of nodes that run one program. The faults of the network are those of [banyantest.Sim].
type Sim struct {
	*banyantest.Sim
	t        testing.TB
	run      func(*banyan.Self) error
	programs map[string]*program // the latest of each node

	mu     sync.Mutex
	starts map[string]*startup // the latest of each node
}

// program is one incarnation of a node.
type program struct {
	members *cluster.Cluster
	// signal tells supervise that the test takes over: an exit of the first process is then no failure.
	signal     context.CancelFunc
	supervised chan struct{} // closed when supervise has returned
	over       bool          // it has been stopped or killed
}

// Cluster starts the nodes of [banyantest.Nodes] one after another, as [Sim.Start] does. Call it inside
// [synctest.Test]. The test fails if a node cannot start, or if boot.Main would exit with status 1. The nodes stop when
// the test ends.
func Cluster(t testing.TB, run func(self *banyan.Self) error, opts ...banyantest.ClusterOption) *Sim {
	t.Helper()
	s := &Sim{Sim: banyantest.Cluster(t, opts...), t: t, run: run}
	s.programs, s.starts = map[string]*program{}, map[string]*startup{}
	for _, name := range simHooks.Names(s.Sim) {
		s.launch(name)
	}
	return s
}

// Start adds a node. It returns when the node has joined the cluster, and the program has returned or is waiting.
// A roster first waits for its peers, so the children that follow it may start later. [Sim.Client] waits for them.
func (s *Sim) Start(name string) *banyan.Node {
	s.t.Helper()
	s.Sim.Start(name)
	return s.launch(name)
}

// Restart is [Sim.Start] for a node that was drained or killed.
func (s *Sim) Restart(name string) *banyan.Node {
	s.t.Helper()
	s.Sim.Restart(name)
	return s.launch(name)
}

func (s *Sim) launch(name string) *banyan.Node {
	s.t.Helper()
	node, network := s.Node(name), simHooks.Network(s.Sim, name)
	var seeds []string
	for _, other := range simHooks.Names(s.Sim) {
		seeds = append(seeds, s.gossipAddress(other))
	}
	members, err := lifecycle.Join(context.Background(), node, cluster.Config{
		Network:   network,
		Listen:    s.gossipAddress(name),
		Discovery: []cluster.Discovery{discover.Static(seeds...)},
	})
	if err != nil {
		s.t.Fatalf("boottest: start %s: %v", name, err)
	}
	signaled, signal := context.WithCancel(context.Background())
	nodelocal.Set(node, s.trackStart(signaled, name, network.Listen))
	p := &program{members: members, signal: signal, supervised: make(chan struct{})}
	s.programs[name] = p
	go s.supervise(signaled, p, lifecycle.Run(signaled, node, s.run))
	s.t.Cleanup(func() {
		s.HealAll() // a stop must not wait for a partition
		if p.takeOver() {
			s.stop(p, nil)
		}
	})
	synctest.Wait()
	return node
}

func (s *Sim) gossipAddress(name string) string {
	return net.JoinHostPort(s.Host(name).IP().String(), listen.GossipPort)
}

// supervise stops the node when its first process exits, as boot.Main does.
func (s *Sim) supervise(signaled context.Context, p *program, exited <-chan error) {
	defer close(p.supervised)
	select {
	case err := <-exited:
		s.stop(p, err)
	case <-signaled.Done():
	}
}

// takeOver reports whether the node is still running. The caller must then stop it.
func (p *program) takeOver() bool {
	p.signal()
	<-p.supervised
	running := !p.over
	p.over = true
	return running
}

// stop stops a node gracefully, and fails the test if that or cause is an error.
func (s *Sim) stop(p *program, cause error) {
	p.over = true
	node := p.members.Node()
	if err := errors.Join(cause, lifecycle.Stop(node.Context(context.Background()), node)); err != nil {
		s.t.Errorf("boottest: %s has failed: %v", node.Name(), err)
	}
}

func (s *Sim) program(name string) *program {
	s.t.Helper()
	p := s.programs[name]
	if p == nil {
		s.t.Fatalf("boottest: the cluster has no node %q", name)
	}
	return p
}

// Drain does what SIGTERM does: the node drains for up to 20 seconds, leaves the cluster and stops. It returns when the
// node has stopped. The test fails if the drain does not finish.
func (s *Sim) Drain(name string) {
	s.t.Helper()
	p := s.program(name)
	if !p.takeOver() {
		s.t.Fatalf("boottest: drain %s: the node is not running", name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lifecycle.DrainTime)
	defer cancel()
	s.stop(p, p.members.Drain(ctx))
	s.Sim.Kill(name) // the exit of the program closes its sockets
}

// Kill stops a node without a drain: see [banyantest.Sim.Kill].
func (s *Sim) Kill(name string) {
	s.t.Helper()
	s.crash(name, s.Sim.Kill)
}

// PowerOff is Kill without a reset of the connections: see [banyantest.Sim.PowerOff].
func (s *Sim) PowerOff(name string) {
	s.t.Helper()
	s.crash(name, s.Sim.PowerOff)
}

// crash ends a node, and closes its databases, whose files the exit of a program would release. The other nodes see
// nothing of that.
func (s *Sim) crash(name string, end func(name string)) {
	s.t.Helper()
	p := s.program(name)
	p.takeOver()
	databases := stophook.All(p.members.Node())
	end(name)
	for _, d := range databases {
		_ = d.Close() // a crash reports nothing
	}
}

// Pause suspends a node for d, as SIGSTOP does, and returns when it continues. Use [time.AfterFunc] to act meanwhile.
//
// Its processes handle no message or timer, and do not return from a call. Its host accepts connections, but nothing
// is read or sent, so an HTTP request waits. The node then finds the backlog, and its timers are overdue.
//
// Go cannot suspend a goroutine. Code that waits for something else, as in [time.Sleep], continues until it next waits
// for a process or the network.
func (s *Sim) Pause(name string, d time.Duration) {
	s.t.Helper()
	nodeHooks.Pause(s.program(name).members.Node(), d)
	s.Host(name).Pause(d)
	<-time.After(d)
}

// Client returns a client that sends every request to the boot.HTTP child of a node. It uses the port of the URL, and
// ignores the host. In a node's first 30 seconds, a request waits until the node has begun to listen on that port.
func (s *Sim) Client(name string) *http.Client {
	s.t.Helper()
	s.program(name)
	from, to := s.Host("http-client"), s.Host(name).IP().String()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		for {
			isEarly := s.mayListenLater(name, port)
			conn, err := from.Dial(ctx, net.JoinHostPort(to, port))
			if !isEarly || !errors.Is(err, syscall.ECONNREFUSED) {
				return conn, err
			}
			if !backoff.Sleep(ctx, dialPause) {
				return nil, err
			}
		}
	}}
	s.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
