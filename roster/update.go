// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// Agents exchange updates, and never wait to send them. An update names its predecessor, so the receiver
// notices a gap, and then asks for the whole state. Fields may be added.

func init() {
	banyan.RegisterCast[update]("%banyan_roster_update")
	banyan.RegisterCall[applyEdits]("%banyan_roster_edits")
}

// update is what an agent sends to one peer in one round.
type update struct {
	From        banyan.PID
	Round, Prev round // Prev is the last one that was sent to the receiver

	Ack      round // the receiver's last round that has arrived
	Synced   bool  // the sender has applied all up to Ack; if not, it asks for the whole state
	WantsAck bool

	Ousted  banyan.PID // the receiver's agent, if the sender has taken over its keys
	Compact bool       // the sender understands a replica.State from Compact

	// See fence.go. Older builds send none of these.
	Fences bool  // the sender has fences and parcels
	Fence  round // in which the sender last withdrew a process
	Passed round // the receiver's last Fence whose casts the sender has all sent

	Status  status
	Full    *replica.State // with it, Runs is complete
	Changes []replica.Change
	Runs    map[string]run
	Clock   replica.Clock // with a tick, if it has changed
}

// RepeatedIfLost exempts updates from flow control. The next one shows the gap.
func (update) RepeatedIfLost() {}

// status is what an agent says about itself.
type status struct {
	Joined   bool // its view has been settled once
	Draining bool // it takes no keys: its node drains, it stops, or it gives way
	CutOff   bool // it is outvoted, and does not vote for a takeover
	Stopping bool // only from older builds: it waits for its processes to exit, and acknowledges nothing
	Weight   float64
	Sees     []banyan.Atom // its present peers
	Missing  int
}

func (s status) equal(o status) bool {
	return s.Joined == o.Joined && s.Draining == o.Draining && s.Stopping == o.Stopping && s.Weight == o.Weight &&
		s.CutOff == o.CutOff && s.Missing == o.Missing && slices.Equal(s.Sees, o.Sees)
}

// run is what an agent says about one key on its node. The zero value withdraws it.
type run struct {
	Held    bool       // it is claimed, or has a process in any phase
	PID     banyan.PID // zero unless the process takes messages
	Strikes int
	Failure string
	Ready   bool // it is claimed, and has a slot for its constructor
	Parcel  bool // casts wait for its next process
}

// Cast applies an update.
func (m update) Cast(a *agent, _ *banyan.Self) error {
	if m.Ousted == a.self.PID() {
		a.giveWay("other nodes have taken them over", time.Now())
	}
	p := a.sessionWith(m.From)
	if p == nil {
		return nil
	}
	a.flushSoon()
	wasSynced := p.state == synced
	lostSync := false
	if m.Full != nil {
		a.applyFull(p, m)
	} else if wasSynced {
		hasGap := m.Prev != p.received
		lostSync = hasGap || !a.applyChanges(p, m)
	}
	if lostSync {
		p.state = syncing // the next update asks for its whole state
	}
	p.silence = 0
	p.received = m.Round
	p.status, p.compact = m.Status, m.Compact
	p.fence.supported, p.fence.asked, p.fence.answered = m.Fences, m.Fence, m.Passed
	if m.Clock != nil {
		p.clock = m.Clock
	}
	if m.WantsAck || lostSync {
		p.owed = max(p.owed, owedUpdate)
	}
	if m.Synced {
		p.acked = m.Ack
		if p.sentFull > 0 && m.Ack >= p.sentFull { // it has read an update that was sent since it was dropped
			delete(a.ousted, p.name)
		}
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

// sendUpdates sends the news of this round, and what each peer is owed. It ends the round.
func (a *agent) sendUpdates() {
	news := payload{changes: a.changes, runs: a.runs}
	news.wantsAck = a.announce || len(a.changes) > 0 || len(a.runs) > 0
	for _, p := range a.peers {
		switch {
		case !p.inSession() && p.owed != owedNothing:
			a.greet(p)
			p.owed = owedNothing
		case !p.inSession():
		case p.congested:
			p.postpone(news)
		case p.unsent.wantsAck:
			p.postpone(news)
			a.sendUpdate(p, p.unsent)
		case news.wantsAck || p.owed != owedNothing:
			a.sendUpdate(p, news)
		}
	}
	a.round++
	a.ticked, a.announce = false, false
	a.changes, a.runs = nil, map[string]run{}
}

// payload is the part of an update that no later one repeats.
type payload struct {
	changes  []replica.Change
	runs     map[string]run
	wantsAck bool // true if there is anything else
}

// postpone keeps news for the next update to a peer. Its whole state replaces too much of that.
func (p *peer) postpone(news payload) {
	if p.unsent.runs == nil {
		p.unsent.runs = map[string]run{}
	}
	p.unsent.changes = append(p.unsent.changes, news.changes...)
	maps.Copy(p.unsent.runs, news.runs)
	p.unsent.wantsAck = p.unsent.wantsAck || news.wantsAck
	if p.owed == owedFull || len(p.unsent.changes)+len(p.unsent.runs) > 2*maxKeys {
		p.owed, p.unsent = owedFull, payload{}
	}
}

func (a *agent) sendUpdate(p *peer, news payload) {
	m := update{
		From:     a.self.PID(),
		Round:    a.round,
		Prev:     p.sent,
		Ack:      p.received,
		Synced:   p.state == synced,
		WantsAck: news.wantsAck,
		Ousted:   a.ousted[p.name],
		Compact:  true,
		Fences:   true,
		Fence:    a.fenceRound,
		Passed:   p.fence.passed,
		Status:   a.status,
		Changes:  news.changes,
		Runs:     news.runs,
	}
	if p.owed == owedFull {
		m.Full = new(a.keys.State())
		if p.compact {
			m.Full.Compact()
		}
		m.Changes = nil
		m.Runs = a.allRuns()
		m.WantsAck = true
	}
	if a.ticked && p.sentVersion != a.version {
		m.Clock = a.keys.Clock()
	}
	to, err := banyan.RefOf[*agent](a.node, p.agent)
	if err == nil {
		err = banyan.Cast(banyan.NoWait(a.self), to, m)
	}
	p.unsent = payload{}
	if pace.Full(err) { // a gap would cause a whole state, which would fill it again
		p.owed = max(p.owed, owedUpdate)
		p.postpone(news)
		p.congested = true
		a.self.SendAfter(congestionPause, sendAgain{p.name})
		return
	}
	p.sent, p.owed = m.Round, owedNothing // after any other error, the next update shows the gap
	if m.WantsAck {
		p.asked = m.Round
	}
	if m.Full != nil {
		p.sentFull = m.Round
	}
	if m.Clock != nil && err == nil {
		p.sentVersion = a.version
	}
	if err != nil && !errors.Is(err, banyan.ErrNoConnection) {
		if times, say := a.sendFailures.Count(err.Error(), time.Now()); say {
			a.log.Error("roster cannot send its keys to a node", "target", string(p.name), "error", err, "times", times)
		}
	}
}

// congestionPause is the time until a full connection is tried again.
const congestionPause = 50 * time.Millisecond

// sendAgain ends the congestionPause of a peer.
type sendAgain struct{ Peer banyan.Atom }

// greet asks the agent of a node, if there is one, for its state. The next tick repeats that.
func (a *agent) greet(p *peer) {
	hello := update{From: a.self.PID(), Round: a.round, Ousted: a.ousted[p.name], Compact: true, Fences: true, Status: a.status}
	_ = banyan.Cast(banyan.NoWait(a.self), banyan.At[*agent](a.decl.processName(), p.name), hello)
}
