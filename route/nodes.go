// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// State is what may be asked of a node.
type State uint8

// The states.
const (
	Up       State = iota
	Draining       // it is leaving: what is there may finish, nothing new
)

// String is the state's name.
func (s State) String() string {
	if s == Draining {
		return "draining"
	}
	return "up"
}

// NodeInfo is what routers and pools want to know of a node.
type NodeInfo struct {
	Name   banyan.Atom
	Zone   string
	Weight float64 // its share of work relative to others; 0 counts as 1
	State  State
}

// nodeSource lists the nodes. One that is not listed is gone. The methods are called for every message, and do not
// block. Tests have a source of their own.
type nodeSource interface {
	// List is the nodes now. The slice is not changed any more.
	List() []NodeInfo
	// Version changes with each change of the list. One that is always 0 says that it is not known; then routers look at the
	// list when they look up their targets.
	Version() uint64
	// Watch sends a nodesChanged (or banyan.NodeUp, NodeDown, NodeDraining) to a process, now and then after each change, until it ends.
	Watch(self *banyan.Self) error
}

// nodesChanged tells a process that nodeSource.List has changed.
type nodesChanged struct{}

// connectedNodes are this node and those that it is connected to, with what its cluster knows of them. A node that does
// not answer stays until its connection is given up: avoiding it on a suspicion would reorder the casts of its keys.
type connectedNodes struct {
	n       *banyan.Node
	foreign bool // Erlang nodes count too: they have servers for a router, but no workers for a pool
	// needsZones omits a node until the cluster has reported its zone, if this node is in a cluster.
	needsZones bool
	members    *clusterhook.Members

	mu      sync.Mutex
	version uint64     // of list; guarded by mu
	list    []NodeInfo // guarded by mu
}

func nodesOf(n *banyan.Node, foreign bool) *connectedNodes {
	return &connectedNodes{n: n, foreign: foreign, members: nodelocal.Shared[clusterhook.Members](n)}
}

func (c *connectedNodes) List() []NodeInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	version := c.Version() // first, so that a concurrent change causes another refresh
	if c.list != nil && version == c.version {
		return c.list
	}
	connected := c.n.BanyanNodes
	if c.foreign {
		connected = c.n.Nodes
	}
	names := append(connected(), c.n.Name())
	slices.Sort(names)
	_, isInCluster := c.members.Get(string(c.n.Name()))
	var list []NodeInfo
	for _, name := range names {
		member, isMember := c.members.Get(string(name))
		if c.needsZones && isInCluster && !isMember {
			continue
		}
		info := NodeInfo{Name: name, Zone: member.Zone, Weight: member.Weight}
		if c.n.Draining(name) {
			info.State = Draining
		}
		list = append(list, info)
	}
	c.version, c.list = version, list
	return list
}

func (c *connectedNodes) Version() uint64 { return hooks.NodesVersion(c.n) + c.members.Version() }

func (c *connectedNodes) Watch(self *banyan.Self) error {
	self.MonitorNodes(true)
	notify := func() { self.SendAfter(0, nodesChanged{}) } // a timer passes the limits of the mailbox
	context.AfterFunc(self.Context(), c.members.Watch(notify))
	notify()
	return nil
}

// stateOf finds a node in a list.
func stateOf(list []NodeInfo, name banyan.Atom) (NodeInfo, bool) {
	for _, n := range list {
		if n.Name == name {
			return n, true
		}
	}
	return NodeInfo{}, false
}
