// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// A node that was paused for longer than its lease goes on for a moment as if it had its places still. Two things keep
// what its placed processes send then from all who know better:
//
//   - Who hears that the node's life is over ends the link to it: what comes over that is not read any more.
//   - The paused node needs a new link, and before it has one it has looked at its lease, and killed them.
//
// So a message costs nothing, and nodes of older versions take part as they did.

// held notes that a node has, or had, a place.
func (p *Placer) held(by banyan.PID) {
	if by.Node != "" && by.Node != p.node.Name() {
		p.holders.Store(by.Node, by)
	}
}

// lookAtAgents notes the nodes that run children of trees.
func (p *Placer) lookAtAgents() {
	if p.agent == nil {
		return
	}
	for m := range p.cluster.Members() {
		if h, ok := p.names.WhereIs(agentKey(m.Name)); ok {
			p.held(h.PID)
		}
	}
}

// shutOut ends the links to nodes whose lives are over, and that had places. Those that have left had given them back.
func (p *Placer) shutOut(downs []db.Down) {
	for _, d := range downs {
		if holder, ok := p.holders.LoadAndDelete(d.Node); ok && !d.Left && p.node.DisconnectFrom(holder.(banyan.PID)) {
			logqueue.Of(p.node).Warn("place: closing the connection to a node that was declared down", "peer", d.Node, "why", d.Why)
		}
	}
}

// fence kills the placed processes of this node whose tokens are not valid any more.
func (p *Placer) fence() {
	for _, a := range p.placed.all() {
		if !a.tenure.token.Valid() {
			a.kill()
		}
	}
}
