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
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Cluster is the nodes of one test. They are numbered from 0.
type Cluster struct {
	// Sim is the simulated network: it cuts links, and delays what goes over them.
	Sim *banyantest.Sim

	t     *testing.T
	names []string
	mu    sync.Mutex
	ends  []func() // each stops what runs on one node
	parts []*service.Service
}

// Run calls f when so many nodes have begun, each with a database in memory and its part of placed.
func Run(t *testing.T, nodes int, f func(*Cluster), placed ...place.Placed) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &Cluster{t: t, ends: make([]func(), nodes), parts: make([]*service.Service, nodes)}
		for i := range nodes {
			c.names = append(c.names, fmt.Sprintf("n%d@sim", i))
		}
		c.Sim = banyantest.Cluster(t, banyantest.Nodes(c.names...))
		var work sync.WaitGroup
		for i := range nodes {
			work.Go(func() { c.start(i, placed) })
		}
		work.Wait()
		defer func() {
			for i := range nodes {
				c.end(i)
			}
		}()
		if !t.Failed() {
			c.Pass(5 * time.Second) // all have heard of each other, and have their copies
			f(c)
		}
	})
}

func (c *Cluster) start(i int, placed []place.Placed) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	fail := func(err error) { c.t.Errorf("servicetest: node %d: %v", i, err) }
	addr := func(name string) string { return net.JoinHostPort(c.Sim.Host(name).IP().String(), "7946") }
	node := c.Sim.Node(c.names[i])
	if _, err := pg.Start(node, pg.Default); err != nil {
		fail(err)
		return
	}
	m, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret", Listen: addr(c.names[i]), Network: c.Sim.Host(c.names[i]),
		Discovery: []cluster.Discovery{discover.Static(addr(c.names[0]), addr(c.names[len(c.names)-1]))}})
	if err != nil {
		fail(err)
		return
	}
	var expect []banyan.Atom
	for _, n := range c.names {
		expect = append(expect, banyan.Atom(n))
	}
	d, err := db.Start(ctx, node, db.Options{Expect: expect})
	if err != nil {
		fail(err)
		return
	}
	turn.Strict.Store(node, func(err error) { c.t.Errorf("servicetest: %v", err) })
	c.t.Cleanup(func() { turn.Strict.Delete(node) })
	p, err := place.Start(ctx, m, d, placed...)
	if err != nil {
		fail(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.parts[i] = &service.Service{Node: node, Cluster: m, DB: d, Placer: p}
	c.ends[i] = func() {
		if p != nil {
			p.Close()
		}
		if err := d.Close(); err != nil {
			fail(err)
		}
	}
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
