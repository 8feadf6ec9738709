// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type startDBFunc = func(context.Context, *banyan.Node, db.Options) (*db.DB, error)

type machines = servicehook.Machines[*banyan.Node, db.Options, *db.DB]

var (
	inMemory   = friend.Of[db.DB]().InMemory
	placeHooks = friend.Of[place.Placer]()
)

// build is the arguments of service.Main.
type build = servicehook.Parts[*service.Service, place.Placed, banyan.Option]

type serviceParts struct {
	build
	skewed   bool               // offsets were passed
	offsets  *wallclock.Offsets // only this module's tests can pass them
	machines *machines          // likewise; nil if they were not passed

	fewShards bool       // FewShards was passed
	rehearsal *rehearsal // nil outside Rehearse
}

// Cluster is the simulated cluster of one test. Its nodes are numbered from 0.
type Cluster struct {
	// Sim is the simulated network. Use it to cut connections and to delay traffic. Node 0 is named "n0@sim".
	Sim *banyantest.Sim

	t     *testing.T
	names []string // of the nodes that the cluster begins with
	parts serviceParts
	doze  *doze.Clock
	crash *crashRun // nil outside EveryCrash and EveryDeploy
	jobs  placehook.Builds
	few   placehook.FewShards // used if parts.fewShards

	handlers atomic.Int64 // of connections to any incarnation, that have not returned

	mu        sync.Mutex
	startDB   []startDBFunc          // by node; each keeps the files of its database across restarts
	nodes     []*incarnation         // by node: the last one that has started, which may be down
	ends      []func()               // each stops what runs on one node; nil while the node is down
	starting  map[int]bool           // nodes whose next incarnation is starting
	instances []servicehook.Instance // of all incarnations
	roles     map[int][]string       // of the nodes that AddWithRoles has started
	builds    [][]place.Placed       // the distinct sets of declarations so far; the index is the version of a node
}

// incarnation is one run of a service on a node.
type incarnation struct {
	number   int
	build    build
	service  *service.Service
	instance servicehook.Instance
	handler  http.Handler // nil without service.HTTP

	calls         context.Context // the parent of On; EveryCrash cancels it when it kills the node
	cancelCalls   context.CancelFunc
	beginShutdown func()
	requests      atomic.Int64  // HTTP requests in progress
	handlers      *atomic.Int64 // of its Cluster

	webMu sync.Mutex
	web   *webServer // nil until HTTPClient connects, and once the node is down

	shuttingDown atomic.Bool // beginShutdown has been called
	stopping     atomic.Bool // a graceful stop has begun, and the drain is over
	killed       atomic.Bool // also if the test killed the node through Sim
}

const (
	startTimeout = time.Minute
	// settleTime is enough for all nodes to see a node that has started, and for its replicas to catch up.
	settleTime = 5 * time.Second
	// propagationTime is enough for all nodes to learn of a change, such as a move.
	propagationTime = 10 * time.Millisecond
	// requestGrace is how long a graceful stop waits for HTTP requests, as a service does.
	requestGrace = 5 * time.Second
	// handlerExitTime is how long the end of a test waits for handlers. It outlasts all timeouts of package registry.
	handlerExitTime = 2 * time.Minute
	// longPass is far more than it takes to stop what runs on a killed node.
	longPass = 10 * time.Minute
)

// Run starts a cluster of the given number of nodes that all declare placed, and calls f. Each node keeps its database
// in memory, across restarts. If a node does not start, the test fails with the error and f is not called.
//
// To run the options of a service too, use [RunService]. To start faster, add [FewShards] to placed.
func Run(t *testing.T, nodes int, f func(*Cluster), placed ...place.Placed) {
	t.Helper()
	parts := parse(t, nil)
	parts.Placed, parts.fewShards = cutFewShards(placed)
	run(t, nodes, parts, nil, f)
}

// RunService is like [Run], but takes the arguments of [service.Main]: declarations and options. Each node runs
// Provide, Before, Start and HTTP whenever it starts, and stops them, in the same order as in production. The options
// of service.With apply, except for a transport. service.Signals and service.Nodes have no effect.
//
// The test fails if something that Before started exits on its own, or returns an error from a graceful stop.
func RunService(t *testing.T, nodes int, f func(*Cluster), parts ...any) {
	t.Helper()
	run(t, nodes, parse(t, parts), nil, f)
}

func parse(t *testing.T, list []any) serviceParts {
	t.Helper()
	parts := serviceParts{offsets: &wallclock.Offsets{}}
	list = slices.DeleteFunc(slices.Clone(list), func(part any) bool {
		switch part := part.(type) {
		case *wallclock.Offsets:
			parts.offsets, parts.skewed = part, true
		case *machines:
			parts.machines = part
		default:
			return false
		}
		return true
	})
	var err error
	parts.build, err = friend.Of[service.Service]().Parse(list)
	if err != nil {
		t.Fatalf("servicetest: %v", err)
	}
	parts.Placed, parts.fewShards = cutFewShards(parts.Placed)
	return parts
}

func run(t *testing.T, nodes int, parts serviceParts, crash *crashRun, f func(*Cluster)) {
	t.Helper()
	outer := t
	synctest.Test(t, func(t *testing.T) {
		if parts.rehearsal != nil {
			parts.rehearsal.begin(t)
		}
		c := &Cluster{t: t, parts: parts, crash: crash, ends: make([]func(), nodes), nodes: make([]*incarnation, nodes)}
		c.starting = map[int]bool{}
		for i := range nodes {
			c.names = append(c.names, nodeName(i))
			c.startDB = append(c.startDB, inMemory())
		}
		t.Cleanup(func() { // registered first, so it runs after the nodes have stopped
			for _, instance := range c.instances {
				instance.Release()
			}
		})
		options := []banyantest.ClusterOption{banyantest.Nodes(c.names...), banyantest.NodeOptions(parts.NodeOptions...)}
		if os.Getenv(logVariable) != "all" {
			options = append(options, banyantest.LogFilter(c.keepRecord))
		}
		c.Sim = banyantest.Cluster(t, options...)
		c.doze = c.Sim.Host(nodeName(0)).DozeClock()
		c.doze.ReportTo(func(why string) { t.Log("servicetest: " + why) })
		if parts.skewed {
			c.doze.HoldFor(doze.Skew) // only polls detect a step of a wall clock
		}
		defer func() {
			for i := range c.nodes {
				c.end(i)
			}
			c.awaitHandlers()
		}()
		errs := make([]error, nodes)
		var work sync.WaitGroup
		for i := range nodes {
			work.Go(func() { errs[i] = c.start(i, parts.build) })
		}
		work.Wait()
		for i, err := range errs {
			if err != nil {
				t.Errorf("servicetest: start node %d: %v", i, err)
			}
		}
		if !t.Failed() {
			c.Pass(settleTime)
			defer func() {
				if outer.Skipped() { // f has only that one. Its exit from this goroutine would count as a failure.
					t.SkipNow()
				}
			}()
			f(c)
		}
	})
	if outer.Skipped() {
		outer.SkipNow()
	}
}

// start starts the parts of a service on a running node. The caller must call end, also after an error: a node that
// was refused keeps its database open, because nodes that start at the same time may need it for a quorum.
func (c *Cluster) start(i int, b build) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), startTimeout)
	defer cancel()
	node := c.Sim.Node(nodeName(i))
	c.parts.offsets.Attach(i, wallclock.Of(node))
	if err := friend.Of[service.Service]().StartScope(node); err != nil {
		return err
	}
	var seeds []string
	var expect []banyan.Atom
	for _, name := range c.names {
		seeds = append(seeds, c.gossipAddress(name))
		expect = append(expect, banyan.Atom(name))
	}
	c.mu.Lock()
	roles, zone := c.roles[i], ""
	c.mu.Unlock()
	if r := c.parts.rehearsal; r != nil && roles == nil {
		roles, zone = r.placement(i)
	}
	if m := c.parts.machines; m != nil {
		roles, zone = m.Placement(i)
	}
	m, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret", Listen: c.gossipAddress(nodeName(i)), Version: c.version(b.Placed),
		Roles: roles, Zone: zone, Network: c.Sim.Host(nodeName(i)), Discovery: []cluster.Discovery{discover.Static(seeds...)}})
	if err != nil {
		return err
	}
	d, err := c.openDB(ctx, i, node, db.Options{Expect: expect, Copies: servicehook.Copies})
	if err != nil {
		return err
	}
	if r := c.parts.rehearsal; r != nil {
		if err := r.awaitRestore(c.t.Context(), d); err != nil {
			return errors.Join(err, d.Close())
		}
		ctx, cancel = context.WithTimeout(c.t.Context(), startTimeout) // the restore does not count
		defer cancel()
	}
	in := &incarnation{number: i, build: b, service: &service.Service{Node: node, Cluster: m, DB: d}, handlers: &c.handlers}
	in.calls, in.cancelCalls = context.WithCancel(c.t.Context())
	in.instance = b.New(in.service, b.Placed)
	in.handler = in.instance.Handler()
	in.beginShutdown = sync.OnceFunc(func() {
		in.shuttingDown.Store(true)
		in.instance.BeginShutdown()
	})
	c.hook(in)
	life, endLife := context.WithCancel(node.Context(c.t.Context()))
	keepLife := context.AfterFunc(ctx, endLife) // the timeout applies only to the start
	err = in.instance.Start(life)
	keepLife()
	node.AtStop(func(context.Context) { // registered last, so it runs first
		if !in.stopping.Load() {
			in.killed.Store(true)
			in.closeWeb(nil)
			endLife()
		}
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.instances = append(c.instances, in.instance)
	c.ends[i] = func() { c.shutDown(in, endLife) }
	if err == nil {
		c.nodes[i] = in
		go c.watch(life, in)
	}
	return err
}

func (c *Cluster) openDB(ctx context.Context, i int, node *banyan.Node, o db.Options) (*db.DB, error) {
	if m := c.parts.machines; m != nil {
		return m.StartDB(ctx, i, node, o)
	}
	c.mu.Lock()
	startDB := c.startDB[i]
	c.mu.Unlock()
	return startDB(ctx, node, o)
}

func nodeName(node int) string { return fmt.Sprintf("n%d@sim", node) }

func (c *Cluster) gossipAddress(name string) string {
	return net.JoinHostPort(c.Sim.Host(name).IP().String(), "7946")
}

// hook has package place report mistakes and steps of a node.
func (c *Cluster) hook(in *incarnation) {
	node := in.service.Node
	nodelocal.Set[turn.Strict](node, func(err error) { c.t.Errorf("servicetest: %v", err) })
	nodelocal.Set(node, &c.jobs)
	if c.parts.fewShards {
		nodelocal.Set(node, &c.few)
	}
	nodelocal.Set(node, placehook.Rehearsal(c.parts.rehearsal != nil))
	if r := c.crash; r != nil && r.next != nil {
		nodelocal.Set(node, r.renames.observer(r.deploying.Load()))
	}
	if c.crash != nil {
		nodelocal.Set(node, turn.StepFunc(func(what, name string, halt func()) {
			c.crash.observe(c, in, what+" "+name, halt)
		}))
	}
}

// watch fails the test if something that Before started exits while its node runs, which would stop a real service.
// The cause is reported when the node stops.
func (c *Cluster) watch(life context.Context, in *incarnation) {
	select {
	case <-life.Done():
	case <-in.instance.Exited():
		if !in.stopping.Load() && !in.killed.Load() {
			c.t.Errorf("servicetest: node %d: what service.Before started has exited, which stops a service", in.number)
		}
	}
}

// shutDown stops what runs on a node, in the order of service.Run. Errors do not count if the node was killed.
func (c *Cluster) shutDown(in *incarnation, endLife func()) {
	c.Pass(time.Millisecond) // a node that was just killed through Sim has begun to stop by then
	in.stopping.Store(true)
	in.beginShutdown()
	endLife()
	for began := time.Now(); in.requests.Load() > 0 && !in.killed.Load() && time.Since(began) < requestGrace; {
		c.Pass(propagationTime)
	}
	in.closeWeb(func() { c.Pass(propagationTime) })
	if err := in.instance.Stop(); err != nil && !in.killed.Load() {
		c.t.Errorf("servicetest: stop node %d: %v", in.number, err)
	}
	if err := in.service.DB.Close(); err != nil {
		c.t.Errorf("servicetest: stop node %d: %v", in.number, err)
	}
}

// awaitHandlers is called when all nodes are down. A handler whose connection was broken may still be waiting for a
// timeout, and virtual time stops with the test. One that remains is no failure: a cleanup of the test may release it.
func (c *Cluster) awaitHandlers() {
	for began := time.Now(); c.handlers.Load() > 0; c.Pass(10 * propagationTime) {
		if time.Since(began) > handlerExitTime {
			c.t.Logf("servicetest: %d HTTP or TCP handlers have not returned, although their connections are closed and "+
				"their contexts canceled", c.handlers.Load())
			return
		}
	}
}

func (c *Cluster) keepRecord(node string, r slog.Record) bool {
	c.mu.Lock()
	i := c.number(banyan.Atom(node))
	killed := c.nodes[i] != nil && c.nodes[i].killed.Load() && !c.starting[i]
	c.mu.Unlock()
	return keepRecord(r, killed)
}

// peers counts the other nodes that a node can use.
func peers(m *cluster.Cluster) (n int) {
	for member := range m.Members() {
		if member.Name != m.Node().Name() && member.Usable() {
			n++
		}
	}
	return n
}

func (c *Cluster) end(i int) {
	c.mu.Lock()
	end := c.ends[i]
	c.ends[i] = nil
	c.mu.Unlock()
	if end != nil {
		end()
	}
}

// pick returns the incarnation that takes the calls for a node. In EveryCrash that is the next node that is up.
func (c *Cluster) pick(node int) *incarnation {
	c.awaitDeploy()
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.crash; r != nil && r.held != nil && !r.deployed.Load() {
		return c.nodes[heldNode] // the scenario uses the declarations of its build
	}
	if c.crash != nil {
		for i := range c.nodes {
			if in := c.nodes[(node+i)%len(c.nodes)]; in.up() {
				return in
			}
		}
	}
	return c.nodes[node]
}

func (in *incarnation) up() bool { return !in.stopping.Load() && !in.killed.Load() }

// On returns a context for calls from the given node. Pass it to [banyan.Call] and to other functions that take their
// node from a context. Call On again after the node restarts.
func (c *Cluster) On(node int) context.Context {
	if c.crash == nil {
		return c.Sim.Node(nodeName(node)).Context(c.t.Context())
	}
	in := c.pick(node)
	return in.service.Node.Context(in.calls)
}

// Service returns the service on the given node: the value that the functions of [service.HTTP] and [service.Start]
// receive.
func (c *Cluster) Service(node int) *service.Service { return c.pick(node).service }

// Number returns the number of the node with the given name, or -1 if the cluster has no such node.
func (c *Cluster) Number(node banyan.Atom) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.number(node)
}

// number is Number with mu held.
func (c *Cluster) number(node banyan.Atom) int {
	for i := range c.nodes {
		if banyan.Atom(nodeName(i)) == node {
			return i
		}
	}
	return -1
}

// Kill stops a node abruptly, as SIGKILL does, and advances time by three seconds so that the other nodes notice. The
// node keeps its data, and stays down until [Cluster.Restart] or [Cluster.Update]. Unlike a crash, Kill may still run
// the Terminate method of a registry's process.
func (c *Cluster) Kill(node int) {
	if in := c.running(node); in != nil {
		in.killed.Store(true)
		in.closeWeb(nil)
		c.Sim.Host(nodeName(node)).Kill() // first, so that other nodes see nothing of what follows
		if p := in.service.Placer; p != nil {
			placeHooks.StopOutboxes(p) // a single node can commit without a network
		}
	}
	c.Sim.Kill(nodeName(node))
	c.end(node)
	c.Pass(3 * time.Second)
}

// Pass advances virtual time by d. Timers, reminders, posts and jobs fire in order, each at its time.
//
// While the cluster is healthy and idle, Pass skips its heartbeats and polls, so months take seconds. It skips nothing
// during a partition, packet loss or loss of the majority, and for six minutes after a fault or the start of a node.
// Open streams, watchers and connections do not prevent it. If Pass can skip little, it logs why: run go test -v.
//
// Busy time is not skipped: two seconds after each write, a second after a ticker reads the database or calls another
// node, and the time for which a job or step runs. So a month is slow if a reminder fires every minute.
func (c *Cluster) Pass(d time.Duration) {
	end := time.Now().Add(d)
	if d > longPass && c.crash == nil {
		c.doze.Pass(time.Millisecond) // a node that was just killed through Sim has begun to stop by then
		for _, i := range c.killed() {
			c.end(i) // its database would try to reach the others for ever
		}
	}
	c.doze.Pass(time.Until(end))
}

// killed returns the nodes that were killed, and are not restarting.
func (c *Cluster) killed() (nodes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, in := range c.nodes {
		if in != nil && in.killed.Load() && !c.starting[i] {
			nodes = append(nodes, i)
		}
	}
	return nodes
}
