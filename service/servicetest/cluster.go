// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type startDBFunc = dbhook.StartFunc[*banyan.Node, db.Options, *db.DB]

var inMemory = dbhook.InMemory.(func() startDBFunc)

// Cluster is the nodes of one test. They are numbered from 0.
type Cluster struct {
	// Sim is the simulated network: it cuts links, and delays what goes over them.
	Sim *banyantest.Sim

	t       *testing.T
	names   []string
	startDB []startDBFunc // by node; each keeps the files of its database across restarts

	stopping sync.Map // has each *banyan.Node that has begun to stop, also if the test killed it through Sim

	mu     sync.Mutex
	ends   []func() // each stops what runs on one node; nil while the node is down
	parts  []*service.Service
	builds [][]place.Placed // the distinct sets of declarations so far; the index is the version of a node
}

const (
	startTimeout = time.Minute
	// settleTime is enough for all nodes to see a node that has started, and for its replicas to catch up.
	settleTime = 5 * time.Second
	// propagationTime is enough for all nodes to learn of a change, such as a move.
	propagationTime = 10 * time.Millisecond
)

// Run starts a cluster of the given number of nodes that all declare placed, and calls f. Each node keeps its database
// in memory, across restarts. If a node does not start, the test fails with the error and f is not called.
func Run(t *testing.T, nodes int, f func(*Cluster), placed ...place.Placed) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &Cluster{t: t, ends: make([]func(), nodes), parts: make([]*service.Service, nodes)}
		for i := range nodes {
			c.names = append(c.names, fmt.Sprintf("n%d@sim", i))
			c.startDB = append(c.startDB, inMemory())
		}
		c.Sim = banyantest.Cluster(t, banyantest.Nodes(c.names...))
		defer func() {
			for i := range nodes {
				c.end(i)
			}
		}()
		errs := make([]error, nodes)
		var work sync.WaitGroup
		for i := range nodes {
			work.Go(func() { errs[i] = c.start(i, placed) })
		}
		work.Wait()
		for i, err := range errs {
			if err != nil {
				t.Errorf("servicetest: start node %d: %v", i, err)
			}
		}
		if !t.Failed() {
			c.Pass(settleTime)
			f(c)
		}
	})
}

// start starts the parts of a service on a running node. The caller must call end, also after an error: a node that
// was refused keeps its database open, because nodes that start at the same time may need it for a quorum.
func (c *Cluster) start(i int, placed []place.Placed) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), startTimeout)
	defer cancel()
	node := c.Sim.Node(c.names[i])
	if _, err := pg.Start(node, pg.Default); err != nil {
		return err
	}
	var seeds []string
	var expect []banyan.Atom
	for _, name := range c.names {
		seeds = append(seeds, net.JoinHostPort(c.Sim.Host(name).IP().String(), "7946"))
		expect = append(expect, banyan.Atom(name))
	}
	m, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret", Listen: seeds[i], Version: c.version(placed),
		Network: c.Sim.Host(c.names[i]), Discovery: []cluster.Discovery{discover.Static(seeds...)}})
	if err != nil {
		return err
	}
	d, err := c.startDB[i](ctx, node, db.Options{Expect: expect})
	if err != nil {
		return err
	}
	turn.Strict.Store(node, func(err error) { c.t.Errorf("servicetest: %v", err) })
	c.t.Cleanup(func() { turn.Strict.Delete(node) })
	p, err := place.Start(ctx, m, d, placed...)
	node.AtStop(func(context.Context) { c.stopping.Store(node, true) }) // registered last, so it runs first
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.parts[i] = &service.Service{Node: node, Cluster: m, DB: d, Placer: p}
	}
	c.ends[i] = func() {
		if p != nil {
			p.Close()
		}
		if err := d.Close(); err != nil {
			c.t.Errorf("servicetest: stop node %d: %v", i, err)
		}
	}
	return err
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

// On is a context for calls from a node.
func (c *Cluster) On(node int) context.Context {
	return c.Sim.Node(c.names[node]).Context(c.t.Context())
}

// Service is what runs on a node, as the functions of service.HTTP and service.Start get it.
func (c *Cluster) Service(node int) *service.Service {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.parts[node]
}

// Do has a handler answer a request on a node, as the service would.
func (c *Cluster) Do(node int, routes func(*service.Service) http.Handler, method, url string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	routes(c.Service(node)).ServeHTTP(w, httptest.NewRequestWithContext(c.On(node), method, url, nil))
	return w
}

// Number is the number of a node, as of where an entity is; -1: it is none of these.
func (c *Cluster) Number(node banyan.Atom) int {
	for i, n := range c.names {
		if banyan.Atom(n) == node {
			return i
		}
	}
	return -1
}

// Kill ends a node at once, as SIGKILL does, and returns when the others have noticed.
func (c *Cluster) Kill(node int) {
	c.Sim.Kill(c.names[node])
	c.end(node)
	c.Pass(3 * time.Second)
}

// Pass lets virtual time go by.
func (c *Cluster) Pass(d time.Duration) { <-time.After(d) }
