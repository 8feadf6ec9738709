// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Nodes returns the nodes of the cluster that can take work, sorted by name: the members for which [Member.Usable]
// is true. Unlike [banyan.Node.Nodes], it omits the banyan command, Erlang nodes, and members that are draining or
// unreachable. It includes this node unless it is draining, so the result is empty if all nodes are draining.
//
// Nodes uses the membership that boot.Main, package service or [Start] has started on the node. A node without
// membership is treated as a cluster of one.
func Nodes(node *banyan.Node) []banyan.Atom {
	c := nodelocal.Get[*Cluster](node)
	if c == nil {
		return []banyan.Atom{node.Name()}
	}
	var names []banyan.Atom
	for m := range c.Members() {
		if m.Usable() {
			names = append(names, m.Name)
		}
	}
	return names
}

// NodesChanged is the message that [MonitorNodes] sends.
type NodesChanged struct {
	// Nodes is the new result of [Nodes].
	Nodes []banyan.Atom
}

// MonitorNodes sends the process a [NodesChanged] immediately, and another whenever the result of [Nodes] changes,
// until the process exits or stop is called. Changes in quick succession may be merged. The node's membership must
// already be started.
func MonitorNodes(self *banyan.Self) (stop func()) {
	node, pid := self.Node(), self.PID()
	ctx, cancel := context.WithCancel(node.Context(self.Context()))
	self.Go(func(context.Context) error {
		defer cancel()
		last := Nodes(node)
		sendWhenFree(ctx, pid, NodesChanged{last})
		c := nodelocal.Get[*Cluster](node)
		if c == nil {
			return nil
		}
		for range c.Events(ctx) {
			if now := Nodes(node); !slices.Equal(now, last) {
				last = now
				sendWhenFree(ctx, pid, NodesChanged{now})
			}
		}
		return nil
	})
	return cancel
}
