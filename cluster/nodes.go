// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Nodes returns the nodes of the cluster that can take work, sorted by name. These are the members that are
// [Member.Usable]. Unlike banyan.Node.Nodes, it omits the banyan command, Erlang nodes, and members that are draining
// or cannot be reached. It includes this node unless that is draining, so it is empty if all are.
//
// It uses the membership that boot.Main, package service or [Start] has started on the node. A node without one is
// alone.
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

// NodesChanged is the message of [MonitorNodes].
type NodesChanged struct {
	// Nodes is the new result of [Nodes].
	Nodes []banyan.Atom
}

// MonitorNodes sends the process a [NodesChanged] at once, and another whenever the result of [Nodes] has changed,
// until the process exits or calls stop. Changes that follow each other closely may be merged. The node's membership
// must have been started before.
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
