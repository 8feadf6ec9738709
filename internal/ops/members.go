// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/protocol"
)

// ClusterProcess is the name that package cluster registers while the node takes part.
const ClusterProcess banyan.Atom = "banyan_cluster"

// ClusterBackend is set by package cluster. It stays set after the node has left.
type ClusterBackend interface {
	// Members returns what gossip knows of each node, including this one. The other fields are as in UnknownNode.
	Members(context.Context) ([]Node, error)
	// OwnState returns the state of this member, or "" if the node is in no cluster.
	OwnState(context.Context) (string, error)
	// Remembered returns the members from before the node's start that it has not met since. It does not block.
	Remembered() []banyan.Atom
	// ConnectsAll reports whether the node keeps a connection to each member.
	ConnectsAll() bool
	// Drain returns when the node has finished its work.
	Drain(context.Context) error
	Undrain(context.Context) error
}

// DatabaseMembers is set by package db. It returns the nodes that have not been removed from the database, and does not
// block. It stays set after the database has closed, and then returns none.
type DatabaseMembers func() []banyan.Atom

// clusterOf returns nil if the node is in no cluster.
func clusterOf(node *banyan.Node) ClusterBackend {
	if _, ok := node.Whereis(ClusterProcess); !ok {
		return nil
	}
	return nodelocal.Get[ClusterBackend](node)
}

// members returns those of the cluster, as this node sees them. answered is false if package cluster is busy or
// stopping.
func (s *inspector) members(ctx context.Context) (list []Node, answered bool) {
	c := clusterOf(s.node)
	if c == nil {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout/2)
	defer cancel()
	list, err := c.Members(ctx)
	return list, err == nil
}

// expected returns the nodes that should be there, whatever gossip knows of them. After a restart it knows nothing.
func (s *inspector) expected() (list []banyan.Atom) {
	if members := nodelocal.Get[DatabaseMembers](s.node); members != nil {
		list = members()
	}
	if c := clusterOf(s.node); c != nil {
		list = append(list, c.Remembered()...)
	}
	return list[:min(len(list), maxNodes)]
}

// maxNodes bounds how many nodes are asked.
const maxNodes = 500

// others returns the nodes to ask, including this one: the members of its cluster, or else the nodes that it is
// connected to, and the expected nodes that are not known to have stopped. A tool is not among them.
func (s *inspector) others(ctx context.Context) []banyan.Atom {
	list, expected := []banyan.Atom{s.node.Name()}, s.expected()
	members, _ := s.members(ctx)
	for _, m := range members {
		expected = slices.DeleteFunc(expected, func(name banyan.Atom) bool { return name == m.Name })
		if !m.Stopped() && m.Name != s.node.Name() {
			list = append(list, m.Name)
		}
	}
	if len(list) == 1 {
		list = append(list, slices.DeleteFunc(slices.Clone(s.node.BanyanNodes()), protocol.IsGuest)...)
	}
	list = append(list, expected...)
	slices.Sort(list)
	list = slices.Compact(list)
	return list[:min(len(list), maxNodes)]
}
