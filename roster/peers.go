// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
)

// warnAfter is the number of ticks after which a lasting condition is logged.
const warnAfter = 10

// nodeState is what the membership says about another node.
type nodeState uint8

const (
	nodeUnknown nodeState = iota
	nodeReachable
	nodeSuspect
	nodeGone // it has left, or an operator has declared it down
)

// nodeStates asks the membership. A node without one, as in some tests, uses its connections.
func (a *agent) nodeStates() map[banyan.Atom]nodeState {
	states := map[banyan.Atom]nodeState{}
	if a.members == nil {
		for _, name := range a.node.BanyanNodes() {
			states[name] = nodeReachable
		}
		return states
	}
	for m := range a.members.Members() {
		switch {
		case m.Name == a.view.self, m.State == cluster.Joining:
		case m.State.Over():
			states[m.Name] = nodeGone
		case m.Reach == cluster.Unreachable && a.nodes[m.Name] == nodeReachable && clusterHooks.Heard(a.members, m):
			// The verdict is false, as when probes time out on a slow network. The node does not know of it, and would
			// not give way.
			states[m.Name] = nodeReachable
		case m.Reach == cluster.Suspect, m.Reach == cluster.Unreachable:
			states[m.Name] = nodeSuspect
		default:
			states[m.Name] = nodeReachable
		}
	}
	return states
}

// checkNodes brings the peers up to date with the membership.
func (a *agent) checkNodes() {
	a.flushSoon()
	a.nodes = a.nodeStates()
	for name, state := range a.nodes {
		if state == nodeReachable && a.peers[name] == nil {
			a.peers[name] = &peer{name: name}
		}
	}
	for name := range a.ousted {
		if a.members != nil && a.nodes[name] == nodeUnknown {
			delete(a.ousted, name)
		}
	}
	for name, p := range a.peers {
		state := a.nodes[name]
		p.suspect = state == nodeSuspect
		switch {
		case p.present():
		case p.state == absent && state == nodeReachable: // an agent that starts there will greet this one
		case state == nodeGone, state == nodeUnknown && a.members != nil: // the membership has decided
			a.dropPeer(p)
		case state != nodeReachable && !p.missing(): // it has no keys, so dropping it needs no agreement
			a.dropPeer(p)
		case state == nodeReachable && !p.inSession(): // greet it
			p.owed = owedUpdate
			if p.monitor == (banyan.Reference{}) {
				p.monitor = a.self.MonitorName(a.decl.processName(), name)
			}
		}
	}
}

// sessionWith returns the peer of an agent from which an update has come, or nil if the update is to be ignored.
func (a *agent) sessionWith(from banyan.PID) *peer {
	old := a.peers[from.Node]
	switch {
	case old != nil && old.inSession() && old.agent == from:
		return old
	case old != nil:
		a.dropPeer(old)
	case a.nodes[from.Node] == nodeSuspect: // it would be missing at once; it is greeted when it is reachable
		return nil
	}
	p := &peer{name: from.Node, state: syncing, agent: from, monitor: a.self.Monitor(from), owed: owedUpdate}
	p.suspect = a.nodes[p.name] == nodeSuspect
	a.peers[p.name] = p
	return p
}

func (a *agent) dropPeer(p *peer) {
	a.self.Demonitor(p.monitor)
	delete(a.peers, p.name)
	for key := range p.runs {
		a.dirty[key] = true
	}
}

// peerDown handles the exit of another agent, or the loss of the connection to it.
func (a *agent) peerDown(down banyan.Down) {
	a.flushSoon()
	for _, p := range a.peers {
		if p.monitor != down.Monitor {
			continue
		}
		p.monitor = banyan.Reference{}
		switch {
		case down.Reason != banyan.ErrNoConnection: // its processes have exited with it
			p.state, p.silence, p.runs = absent, 0, nil
		case a.nodes[p.name] == nodeGone:
			a.dropPeer(p)
		case p.inSession():
			p.state = lost
		}
	}
}

// tickPeers counts a tick. The next flush repeats the question to each peer that owes an answer, and sends the clock if
// that has changed. So an idle roster is silent, and leaves it to the membership to notice a lost node.
func (a *agent) tickPeers() {
	// A node that misses another needs this one's opinion of it.
	doubting := a.names(func(p *peer) bool { return p.present() && p.status.Missing > 0 })
	askAll := a.members == nil || len(doubting) > 0
	for _, p := range a.peers {
		p.silence++
		if p.missing() {
			p.missedFor++
			a.probe(p)
		}
		if p.state == synced && !a.keys.Covers(p.olderClock) { // it has a change whose writer did not reach this node
			p.state = syncing
		}
		p.olderClock = p.clock
		quiet := p.state == synced && p.acked >= p.asked && !p.congested && !askAll
		if quiet {
			p.silence = 0
		}
		hasQuestion := !quiet || p.sentVersion != a.version
		if p.inSession() && hasQuestion {
			p.postpone(payload{wantsAck: true})
		}
		if p.state == absent && p.silence == warnAfter {
			a.log.Warn("node does not run this roster, and gets no keys", "target", string(p.name))
		}
	}
}

// settle drops the missing peers if the others agree, and updates what follows from the view.
func (a *agent) settle(at time.Time) {
	for _, p := range a.peers {
		if !p.missing() {
			p.missedIn, p.missedFor, p.dead = 0, 0, false
		} else if p.missedIn == 0 { // ask the others in this round whether they still see it
			p.missedIn = a.round
			a.announce = true
			a.probe(p)
		}
	}
	missing := a.names((*peer).missing)
	if len(missing) > 0 && a.mayDropMissing() {
		a.log.Warn("roster takes over the keys of unreachable nodes", "nodes", missing)
		for _, name := range missing {
			a.ousted[name] = a.peers[name].agent
			a.dropPeer(a.peers[name])
		}
		missing = nil
	}
	cutOff := a.checkCutOff(at)
	a.awaits = a.awaited(a.status.Joined && !a.givingWay)
	settled := a.mayBegin() && len(a.awaits) == 0
	joins := settled && !a.status.Joined
	if a.givingWay && settled && !a.hasAbandoned() {
		a.givingWay = false
	}
	now := status{
		Joined:   a.status.Joined || settled,
		Draining: a.node.Draining(a.view.self) || a.givingWay || a.shutdown.begun,
		CutOff:   cutOff,
		Weight:   a.status.Weight,
		Sees:     a.names((*peer).present),
		Missing:  len(missing),
	}
	a.announce = a.announce || !now.equal(a.status)
	a.status = now

	sites := []site{siteOf(a.view.self, now)}
	for _, name := range now.Sees {
		sites = append(sites, siteOf(name, a.peers[name].status))
	}
	hasSettled := settled && !a.settled
	if hasSettled || !slices.Equal(sites, a.sites) { // any key may have another owner, or may start now
		a.markAllDirty()
	}
	a.settled, a.sites = settled, sites
	if settled {
		a.voters, a.agreed = now.Sees, true
	}
	if joins {
		a.inheritStrikes(at)
	}
}

// obstacle returns why this node starts no new keys, or nil.
func (a *agent) obstacle() error {
	switch {
	case a.shutdown.alone:
		return errStopped
	case a.status.CutOff:
		return fmt.Errorf(`this node is cut off from %v, which may be running the keys: restart them, or if they are gone for good, `+
			`run "banyan node forget" for each`, a.names((*peer).missing))
	case len(a.search.unreached) > 0:
		return a.errAlone()
	case len(a.search.silent) > 0:
		return fmt.Errorf("this node is alone, and the members %v may have the keys: let it connect to them",
			a.search.silent)
	case !a.settled && len(a.awaits) == 0:
		return errors.New("this node is looking for other nodes")
	case !a.settled:
		return fmt.Errorf("this node waits for %v", a.awaits)
	case a.givingWay:
		return errors.New("this node waits for the processes that it has stopped")
	case !slices.ContainsFunc(a.sites, func(s site) bool { return s.eligible }):
		return errAllDraining
	}
	return nil
}

// writer returns the node that applies the edits of Sync: the first by name that takes keys, or else this one.
func (a *agent) writer() banyan.Atom {
	var first banyan.Atom
	for _, s := range a.sites {
		if !s.eligible {
			continue
		}
		if first == "" || s.name < first {
			first = s.name
		}
	}
	return cmp.Or(first, a.view.self)
}
