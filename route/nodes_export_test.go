// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
)

// Nodes lists nodes.
type Nodes = nodeSource

// Links returns the nodes that a pool uses.
func Links(n *banyan.Node) Nodes { return nodesOf(n, false) }

// Among replaces the nodes of a router, which then dials none.
func Among(n Nodes) Option { return option(func(c *config) { c.nodes = n }) }

// Over replaces the nodes of a pool.
func Over(n Nodes) PoolOption { return poolOption(func(c *poolConfig) { c.nodes = n }) }

// Seed makes a router's choices repeatable.
func Seed(n uint64) Option { return option(func(c *config) { c.seed = n }) }

// Static is a list of nodes that a test changes.
type Static struct {
	mu       sync.Mutex
	version  atomic.Uint64
	list     []NodeInfo
	watchers map[*banyan.Node][]banyan.PID
}

// NewStatic makes a list of nodes.
func NewStatic(list ...NodeInfo) *Static {
	return &Static{list: slices.Clone(list), watchers: map[*banyan.Node][]banyan.PID{}}
}

// List is the nodes now.
func (s *Static) List() []NodeInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

// Version counts the calls of Set.
func (s *Static) Version() uint64 { return s.version.Load() }

// Watch tells a process of each Set.
func (s *Static) Watch(self *banyan.Self) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := self.Node()
	live := s.watchers[n][:0:0]
	for _, pid := range s.watchers[n] {
		if _, ok := n.Info(pid); ok {
			live = append(live, pid)
		}
	}
	s.watchers[n] = append(live, self.PID())
	self.SendAfter(0, nodesChanged{})
	return nil
}

// Set replaces the list.
func (s *Static) Set(list ...NodeInfo) {
	s.mu.Lock()
	s.list = slices.Clone(list)
	s.version.Add(1)
	watchers := map[*banyan.Node][]banyan.PID{}
	for n, pids := range s.watchers {
		pids = slices.DeleteFunc(pids, func(pid banyan.PID) bool { _, alive := n.Info(pid); return !alive })
		s.watchers[n] = pids
		if len(pids) == 0 {
			delete(s.watchers, n) // it may have stopped
			continue
		}
		watchers[n] = slices.Clone(pids)
	}
	s.mu.Unlock()
	for n, pids := range watchers {
		for _, pid := range pids {
			_ = banyan.Send(n.Context(context.Background()), pid, nodesChanged{}) // one that has ended does not mind
		}
	}
}
