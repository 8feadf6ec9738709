// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	drainTimeout = 25 * time.Second // the default of a service's -drain
	restartDelay = time.Second      // between the exit of a node and its next start
)

// Update restarts a node with another build, as a rolling update does. A running node is drained and stopped
// gracefully first. The node then starts with its database and with placed as all of its declarations: pass earlier
// declarations to roll back. The options of [RunService] run again. Contexts from [Cluster.On] and values from
// [Cluster.Service] belong to one incarnation of the node, so get them again afterwards.
//
// If the node does not start, Update returns the error without failing the test, and the node stays down until the
// next Update. That happens when place.Start refuses the build, or when a majority of the nodes is not up within a
// minute (db.ErrNoQuorum). To recover from the loss of a majority, call Update for each node in its own goroutine.
func (c *Cluster) Update(node int, placed ...place.Placed) error {
	c.t.Helper()
	b := c.parts.build
	b.Placed, _ = cutFewShards(placed)
	return c.update(node, b)
}

// UpdateService is like [Cluster.Update], but takes all arguments of [service.Main]: the node gets the routes,
// dependencies and options of that build too. From then on, a node does not know the job types that only another build
// was given.
func (c *Cluster) UpdateService(node int, parts ...any) error {
	c.t.Helper()
	c.jobs.Separate.Store(true)
	return c.update(node, parse(c.t, parts).build)
}

func (c *Cluster) update(node int, b build) error {
	c.t.Helper()
	err := c.restart(node, b)
	if err != nil {
		err = fmt.Errorf("servicetest: update node %d: %w", node, err)
	}
	c.Pass(settleTime)
	return err
}

// Restart starts a node again with its data and the build that it last ran. A running node is stopped gracefully first.
// Errors are as for [Cluster.Update].
func (c *Cluster) Restart(node int) error {
	c.t.Helper()
	c.mu.Lock()
	b := c.nodes[node].build
	c.mu.Unlock()
	err := c.restart(node, b)
	if err != nil {
		err = fmt.Errorf("servicetest: restart node %d: %w", node, err)
	}
	c.Pass(settleTime)
	return err
}

// Add starts one more node with the declarations that the test began with, and returns its number. The test fails if
// the node does not start.
func (c *Cluster) Add() int {
	c.t.Helper()
	return c.AddWithRoles()
}

// AddWithRoles is like [Cluster.Add], but gives the node roles, as the flag -role does. See [place.Role].
func (c *Cluster) AddWithRoles(roles ...string) int {
	c.t.Helper()
	c.mu.Lock()
	node := len(c.nodes)
	if c.roles == nil {
		c.roles = map[int][]string{}
	}
	c.roles[node] = roles
	c.nodes, c.ends, c.startDB = append(c.nodes, nil), append(c.ends, nil), append(c.startDB, inMemory())
	c.mu.Unlock()
	c.Sim.Start(nodeName(node))
	if err := c.start(node, c.parts.build); err != nil {
		c.t.Fatalf("servicetest: add node %d: %v", node, err)
	}
	c.Pass(settleTime)
	return node
}

// Dial returns the context of a new client, like that of service.Dial. Its node has the given name, such as "cli@sim",
// under which [Cluster.Sim] can cut it off.
func (c *Cluster) Dial(name string) context.Context {
	c.t.Helper()
	ctx := c.Sim.Start(name).Context(c.t.Context())
	if err := placeHooks.Dial(ctx, c.names); err != nil {
		c.t.Fatalf("servicetest: dial: %v", err)
	}
	return ctx
}

// Stop drains a node and stops it gracefully, as SIGTERM does. It stays down until [Cluster.Restart] or
// [Cluster.Update]. To stop several nodes at once, call Stop for each in its own goroutine.
func (c *Cluster) Stop(node int) {
	c.t.Helper()
	c.Pass(time.Millisecond) // a node that was just killed through Sim has begun to stop by then
	if in := c.running(node); in != nil {
		in.beginShutdown()
		drain(c.t.Context(), in.service)
	}
	c.stop(node)
}

func (c *Cluster) restart(node int, b build) error {
	c.t.Helper()
	c.Stop(node)
	c.Pass(restartDelay)
	c.setStarting(node, true)
	defer c.setStarting(node, false)
	friend.Of[banyantest.Sim]().SetNodeOptions(c.Sim, nodeName(node), b.NodeOptions)
	c.Sim.Restart(nodeName(node))
	err := c.start(node, b)
	if err != nil {
		c.stop(node)
	}
	return err
}

func (c *Cluster) setStarting(node int, starting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starting[node] = starting
}

// running returns the incarnation of a node, or nil if the node is down.
func (c *Cluster) running(node int) *incarnation {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.nodes[node]; in != nil && in.up() {
		return in
	}
	return nil
}

// stopped reports whether a node has stopped or was killed.
func (c *Cluster) stopped(node int, n *banyan.Node) bool {
	select {
	case <-n.Done():
		return true
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.nodes[node].service.Node == n && c.nodes[node].killed.Load()
	}
}

// drain moves a node's processes to the other nodes, if there are any. Like a service, it only logs a failure.
func drain(ctx context.Context, s *service.Service) {
	if peers(s.Cluster) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := s.Cluster.Drain(ctx); err != nil {
		s.Node.Logger().Error("drain incomplete", "error", err)
	}
}

// stop stops a node gracefully, unless it is down already, and leaves it ready for Sim.Restart.
func (c *Cluster) stop(node int) {
	c.t.Helper()
	c.end(node)
	n := c.Sim.Node(nodeName(node))
	if c.stopped(node, n) {
		<-n.Done()
		return
	}
	err := n.Stop(c.t.Context())
	if m := c.parts.machines; m != nil && errors.Is(err, banyan.ErrStuck) && m.Stalls(node) {
		err = nil
	}
	if err != nil {
		c.t.Errorf("servicetest: stop node %d: %v", node, err)
	}
	c.Sim.Kill(nodeName(node))
}

// version returns the cluster.Config.Version of a build. Nodes with the same declarations have the same version, so
// shards move between builds as they do in a real rolling update.
func (c *Cluster) version(placed []place.Placed) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.builds, func(other []place.Placed) bool {
		missing := func(p place.Placed) bool { return !slices.Contains(placed, p) }
		return len(other) == len(placed) && !slices.ContainsFunc(other, missing)
	})
	if i < 0 {
		i, c.builds = len(c.builds), append(c.builds, slices.Clone(placed))
	}
	return "build-" + strconv.Itoa(i+1)
}
