// SPDX-License-Identifier: Apache-2.0

package place

import (
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
)

// MissingShards returns the names of the shards that run nowhere, as far as this node can tell without asking. It does
// not rely on a planner, which may be the fault. A node without a lease cannot tell, and returns none.
func (internals) MissingShards(p *Placer) (names []string) {
	if p.agent == nil || !p.names.Held() {
		return nil
	}
	agents := map[banyan.Atom]uint64{}
	for _, l := range p.kinds {
		for _, c := range l.tree.current() {
			if p.isMissing(l, c.at.Load(), c.part, agents) {
				names = append(names, c.d.name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// isMissing judges a shard by the last order for it, which may be nil. agents keeps the results of liveAgent.
func (p *Placer) isMissing(l *localKind, o *planner.Order, part store.Part, agents map[banyan.Atom]uint64) bool {
	switch {
	case o == nil:
		return true
	case o.Rest == planner.RestStopped: // by an operator
		return false
	case o.Node == p.node.Name():
		_, running := l.running.Load(part)
		return !running
	}
	agent, known := agents[o.Node]
	if !known {
		agent = p.liveAgent(o.Node)
		agents[o.Node] = agent
	}
	return agent == 0 || agent != o.Agent // the node of a valid order reports its own shards
}

// liveAgent returns the token of a node's agent, or 0.
func (p *Placer) liveAgent(node banyan.Atom) uint64 {
	if member, known := p.cluster.Member(node); known && member.Reach >= cluster.Unreachable { // it may have a long lease
		connections, _ := nodelocal.Get[clusterhook.Reporter](p.node).Report()
		if !slices.Contains(connections.Direct, string(node)) { // otherwise only its gossip is blocked
			return 0
		}
	}
	if agent, held := p.names.WhereIs(agentKey(node)); held {
		return agent.Token
	}
	return 0
}
