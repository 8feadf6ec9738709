// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// Agents exchange one kind of message, and never wait to send it. An update names its predecessor, so the receiver
// notices a gap, and then asks for the whole state. Fields may be added.

func init() { banyan.RegisterCast[update]("%banyan_roster_update") }

// update is what an agent sends to one peer in one round.
type update struct {
	From        banyan.PID
	Round, Prev round // Prev is the last one that was sent to the receiver

	Ack      round // the receiver's last round that has arrived
	Synced   bool  // the sender has applied all up to Ack; if not, it asks for the whole state
	WantsAck bool

	Status  status
	Full    *replica.State // with it, Runs is complete
	Changes []replica.Change
	Runs    map[string]run
	Clock   replica.Clock // with a tick, if it has changed
}

// status is what an agent says about itself.
type status struct {
	Joined   bool // its view has been settled once
	Draining bool
	Weight   float64
	Sees     []banyan.Atom // its present peers
	Missing  int
}

func (s status) equal(o status) bool {
	return s.Joined == o.Joined && s.Draining == o.Draining && s.Weight == o.Weight && s.Missing == o.Missing &&
		slices.Equal(s.Sees, o.Sees)
}

// run is what an agent says about one key on its node. The zero value withdraws it.
type run struct {
	Held    bool       // it is claimed, or has a process in any phase
	PID     banyan.PID // zero unless the process takes messages
	Strikes int
	Failure string
}

// Cast applies an update.
func (m update) Cast(a *agent, _ *banyan.Self) error {
	p := a.sessionWith(m.From)
	if p == nil {
		return nil
	}
	a.flushSoon()
	wasSynced := p.state == synced
	if m.Full != nil {
		a.applyFull(p, m)
	} else if wasSynced && (m.Prev != p.received || !a.applyChanges(p, m)) {
		p.state = syncing
	}
	p.silence = 0
	p.received = m.Round
	p.status = m.Status
	if m.Clock != nil {
		p.clock = m.Clock
	}
	if m.WantsAck || wasSynced && p.state == syncing {
		p.owed = max(p.owed, owedUpdate)
	}
	if m.Synced {
		p.acked = m.Ack
		return nil
	}
	p.acked = 0
	if m.Ack >= p.sentFull { // otherwise the state is on its way
		p.owed = owedFull
	}
	return nil
}

func (a *agent) applyFull(p *peer, m update) {
	for _, key := range a.keys.Merge(*m.Full) {
		a.keyChanged(key)
	}
	for key := range p.runs {
		a.dirty[key] = true
	}
	p.runs = map[string]run{}
	a.applyRuns(p, m.Runs)
	p.state = synced
}

// applyChanges returns false if a change depends on one that has not arrived.
func (a *agent) applyChanges(p *peer, m update) bool {
	for _, c := range m.Changes {
		if !a.keys.Apply(c) {
			return false
		}
		a.keyChanged(c.Key)
	}
	a.applyRuns(p, m.Runs)
	return true
}

func (a *agent) applyRuns(p *peer, runs map[string]run) {
	for key, r := range runs {
		a.dirty[key] = true
		if r == (run{}) {
			delete(p.runs, key)
		} else {
			p.runs[key] = r
		}
	}
}

// sendUpdates sends the news of this round, and what each peer is owed.
func (a *agent) sendUpdates(news update) {
	for _, p := range a.peers {
		if p.inSession() && (news.WantsAck || p.owed != owedNothing) {
			a.sendUpdate(p, news)
		} else if p.owed != owedNothing {
			a.greet(p)
		}
		p.owed = owedNothing
	}
}

func (a *agent) sendUpdate(p *peer, m update) {
	m.Prev, m.Ack, m.Synced = p.sent, p.received, p.state == synced
	if p.owed == owedFull {
		m.Full = new(a.keys.State())
		m.Changes = nil
		m.Runs = a.allRuns()
		m.WantsAck = true
		p.sentFull = m.Round
	}
	if a.ticked && p.sentVersion != a.version {
		m.Clock = a.keys.Clock()
		p.sentVersion = a.version
	}
	p.sent = m.Round
	to, err := banyan.RefOf[*agent](a.node, p.agent)
	if err == nil {
		err = banyan.Cast(banyan.NoWait(a.self), to, m)
	}
	if err != nil { // the next update shows the gap
		p.sentVersion = 0
	}
}

// greet asks the agent of a node, if there is one, for its state. The next tick repeats that.
func (a *agent) greet(p *peer) {
	hello := update{From: a.self.PID(), Round: a.round, Status: a.status}
	_ = banyan.Cast(banyan.NoWait(a.self), banyan.At[*agent](a.decl.processName(), p.name), hello)
}
