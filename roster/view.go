// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"cmp"
	"math"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/rendezvous"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// This file decides which nodes count, and which of them owns a key. It reads no clock and sends nothing.
//
// A node starts new keys only while its view is settled: every node that it counts is present and in sync, and none of
// them sees a node that this one does not. A missing node counts until the others have agreed to drop it. A node that
// is cut off gets no such agreement, and gives way.
//
// The nodes of the last settled view vote. The side with more than half of them wins, and of two halves the one with
// the lowest name. A node that has come since has no vote, or each side could win by growing. No vote is needed if all
// missing nodes are known to be dead.

// Times are counted in ticks, so that a pause of this node does not look like the silence of others.
const (
	maxSilence         = 5  // after which a peer is missing, whatever the membership says
	maxTransferSilence = 30 // the same while its whole state may be on the way

	// takeoverWait is how long a node that may be running must have been missing before the others drop it. That is
	// more than two seconds, so a node that is cut off has given way by then.
	takeoverWait = 3
)

// round numbers the flushes of one agent.
type round uint64

type peerState uint8

const (
	greeting peerState = iota // it has not answered yet, and does not count
	absent                    // its node does not run the roster; it does not count
	syncing                   // it has answered, and this node waits for its whole state
	synced                    // this node has its state, and every update since
	lost                      // the connection broke while it was syncing or synced
)

// peer is the agent of another node.
type peer struct {
	name    banyan.Atom
	state   peerState
	suspect bool // the membership cannot reach its node
	silence int  // ticks for which it has owed an answer

	agent   banyan.PID       // valid while it is syncing or synced
	monitor banyan.Reference // zero while it is absent or lost, and not greeted again

	// While it is missing: the first round that was sent since, and the ticks that have passed.
	missedIn  round
	missedFor int
	dead      bool // valid while it is missing: its node is known not to run
	probing   bool // that is being checked

	compact bool // see update.Compact

	status status         // from its last update
	runs   map[string]run // by key; up to date only while it is synced

	received round // its last round
	acked    round // our last round that it has applied; 0 while it waits for our whole state
	sent     round // our last round that was sent to it
	asked    round // the last of those that wanted an ack
	sentFull round // the last of those with our whole state
	owed     owed

	fence peerFence

	congested bool    // its connection was full, and nothing is sent until a sendAgain
	unsent    payload // for the next update

	sentVersion       uint64        // of our replica, when it was last told the clock
	clock, olderClock replica.Clock // its clock, now and at the last tick
}

// owed is what the next flush has to send to a peer.
type owed uint8

const (
	owedNothing owed = iota
	owedUpdate
	owedFull
)

func (p *peer) inSession() bool { return p.state == syncing || p.state == synced }
func (p *peer) present() bool   { return p.inSession() && !p.suspect && !p.silent() }
func (p *peer) answers() bool   { return p.present() && !p.status.Stopping }

// missing reports whether the peer counts, but is not present.
func (p *peer) missing() bool {
	counts := p.inSession() || p.state == lost
	return counts && !p.present()
}

func (p *peer) silent() bool {
	if p.state == syncing {
		return p.silence >= maxTransferSilence
	}
	return p.silence >= maxSilence
}

// view is what one agent knows about all.
type view struct {
	self  banyan.Atom
	peers map[banyan.Atom]*peer

	voters    []banyan.Atom // the peers of the last settled view, sorted
	agreed    bool          // there has been a settled view; until then all peers vote
	bothSides bool          // see RunTwiceInPartition
}

// names returns the peers for which want is true, sorted.
func (v view) names(want func(*peer) bool) []banyan.Atom {
	var names []banyan.Atom
	for name, p := range v.peers {
		if want(p) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// wins reports whether this node and the voters for which supports is true prevail over the missing nodes.
func (v view) wins(supports func(*peer) bool) bool {
	missing := v.names((*peer).missing)
	if !slices.ContainsFunc(missing, func(name banyan.Atom) bool { return !v.peers[name].dead }) {
		return true // the dead run no keys
	}
	side := v.names(func(p *peer) bool { return v.votes(p) && supports(p) })
	side = append(side, v.self)
	if len(side) != len(missing) {
		return len(side) > len(missing)
	}
	return v.bothSides || slices.Min(side) < missing[0]
}

func (v view) votes(p *peer) bool {
	_, voter := slices.BinarySearch(v.voters, p.name)
	return voter || !v.agreed || v.bothSides
}

// outvoted reports whether the missing nodes may take over the keys of this one.
func (v view) outvoted() bool { return !v.wins((*peer).answers) }

// confirmed returns the last round that all answering peers have applied.
func (v view) confirmed() round {
	least := round(math.MaxUint64)
	for _, p := range v.peers {
		if p.answers() {
			least = min(least, p.acked)
		}
	}
	return least
}

// unseen returns the nodes that a present peer sees, and this node does not.
func (v view) unseen() []banyan.Atom {
	var names []banyan.Atom
	for _, p := range v.peers {
		if !p.present() {
			continue
		}
		for _, name := range p.status.Sees {
			if name == v.self {
				continue
			}
			if other := v.peers[name]; other == nil || !other.present() {
				names = append(names, name)
			}
		}
	}
	return names
}

// mayDropMissing reports whether the present nodes agree that the missing ones are gone. Each of them must have
// answered since: one that is merely not suspected yet is no evidence.
func (v view) mayDropMissing() bool {
	confirmed := v.confirmed()
	for _, p := range v.peers {
		if !p.missing() {
			continue
		}
		if confirmed < p.missedIn { // a peer has not answered since, and may still see it
			return false
		}
		if !p.dead && p.missedFor < takeoverWait { // it may not have given way yet
			return false
		}
	}
	// A peer that is outvoted may know of a later view, in which the missing nodes are the majority.
	elected := v.wins(func(p *peer) bool { return p.answers() && !p.status.CutOff })
	return elected && len(v.unseen()) == 0
}

// awaited returns the nodes that keep the view from being settled, sorted. A node that has not joined yet, or has given
// way, also waits for those that it has greeted, and does not begin on the minority side of a partition.
func (v view) awaited(joined bool) []banyan.Atom {
	names := v.names(func(p *peer) bool {
		switch {
		case p.missing(), p.state == syncing: // it may hold keys that this node does not know of
			return true
		case p.answers() && p.acked == 0: // it does not have this node's claims yet
			return true
		case joined:
			return false
		case p.state == greeting: // it may run the roster, and have all keys
			return p.silence < maxSilence
		}
		return p.present() && p.status.Missing > 0 // it may be in a minority
	})
	names = append(names, v.unseen()...)
	slices.Sort(names)
	return slices.Compact(names)
}

// site is a present node, as far as the placement of keys depends on it.
type site struct {
	name     banyan.Atom
	hash     uint64
	weight   float64
	eligible bool // it takes keys
}

func siteOf(name banyan.Atom, s status) site {
	return site{name, rendezvous.Hash(string(name)), s.Weight, s.Joined && !s.Draining}
}

// survey is what the present nodes say about one key.
type survey struct {
	owner         banyan.Atom // "" if no node is eligible
	ownerRun      run
	heldElsewhere bool
	running       banyan.PID // the owner's process if it has one, or else any
	failure       string     // the owner's last one, or else that of any node
	strikes       int        // of all nodes, since the key last ran well
}

// surveyOf finds the owner of a key: of the eligible nodes on which it has failed least, the one with the highest
// rendezvous score. A join or a leave therefore moves only that node's share.
func surveyOf(key string, self banyan.Atom, sites []site, runOn func(banyan.Atom) run) survey {
	var s survey
	var best float64
	hash := rendezvous.Hash(key)
	for _, site := range sites {
		r := runOn(site.name)
		if r.Held && site.name != self {
			s.heldElsewhere = true
		}
		if !r.PID.IsZero() {
			s.running = r.PID
		}
		if r.Failure != "" {
			s.strikes += r.Strikes
			s.failure = r.Failure
		}
		if !site.eligible {
			continue
		}
		score := rendezvous.Score(hash, site.hash, site.weight)
		winsTie := r.Strikes == s.ownerRun.Strikes && score > best
		if s.owner == "" || r.Strikes < s.ownerRun.Strikes || winsTie {
			s.owner, s.ownerRun, best = site.name, r, score
		}
	}
	if !s.ownerRun.PID.IsZero() {
		s.running = s.ownerRun.PID
	}
	s.failure = cmp.Or(s.ownerRun.Failure, s.failure)
	return s
}
