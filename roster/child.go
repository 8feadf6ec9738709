// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/handover"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// A node claims a key before it starts it, and starts it when all present peers have acknowledged the claim and none
// of them holds the key. An ack follows the peer's own claims, so of two nodes that claim a key, at least one sees the
// other. The node that is not the owner gives way. A running process is stopped only after the owner has claimed its
// key, and has reserved a slot for the constructor. stop.go does the rest.

const (
	failuresPerStrike = 3                // with each strike, the key goes to a node that has fewer
	stableAfter       = 10 * time.Second // uptime after which earlier failures no longer count
	pardonAfter       = 10 * time.Minute // after which a node may try again a key that runs elsewhere

	// At most maxStarting constructors run at once. One that has run for slowStart no longer counts, because it may
	// be waiting for a key that has not started. From then on it is also interrupted if its key moves.
	// A reserved slot counts for as long.
	maxStarting = 1024
	slowStart   = time.Second
)

type phase uint8

const (
	idle     phase = iota // only its failures are remembered
	claimed               // it waits for acks, for other nodes to release it, or for its backoff
	starting              // its constructor runs
	running               // its PID is published, also in the first phases of a handover
	stopping
)

// child is a key that this node holds, or on which it has failed.
type child struct {
	key   string
	args  []byte // for which it is held, or has failed
	phase phase
	since time.Time // when the phase began

	claimedIn round // valid while claimed
	granted   bool  // it has started under this claim, so a restart needs no settled view
	queued    bool  // it is in agent.queued

	ready   bool      // it is claimed, and may start as soon as the other nodes have released it
	readyAt time.Time // valid if ready

	attempt     *attempt  // valid from starting until its goroutines have returned
	counted     bool      // it is in agent.starting
	interrupted bool      // its process has been sent an exit signal
	killAt      time.Time // valid if its start was interrupted
	final       bool      // it was started during the agent's shutdown, only to handle its parcel
	parcel      *parcel   // nil unless a state or casts wait for the next process

	// Valid with attempt: the key has been removed or changed since the start, and it was stopped at once.
	superseded, abandoned bool

	failures  int // in a row
	failure   string
	delay     time.Duration // of the last restart
	notBefore time.Time
	usedAt    time.Time // as of its last failure, when it got here or last handled a message

	seen      procinfo.Child  // for the observer
	history   *ops.KeyHistory // likewise; nil until it fails
	timer     *banyan.Timer
	announced run
}

// claim is a key whose claim was sent in a round.
type claim struct {
	key   string
	round round
}

// wake makes the agent reconcile a key.
type wake struct{ Key string }

func (c *child) run() run {
	if c == nil {
		return run{}
	}
	r := run{Held: c.phase != idle, Strikes: c.failures / failuresPerStrike}
	r.Ready, r.Parcel = c.ready, c.parcel != nil
	if c.phase == running {
		r.PID = c.attempt.pid()
	} else {
		r.Failure = c.failure
	}
	return r
}

func (c *child) forgetFailures() {
	c.failures, c.failure = 0, ""
	c.delay, c.notBefore = 0, time.Time{}
}

func (a *agent) allRuns() map[string]run {
	runs := make(map[string]run, len(a.children))
	for key, c := range a.children {
		runs[key] = c.run()
	}
	return runs
}

func (a *agent) survey(key string) survey {
	s := surveyOf(key, a.view.self, a.sites, func(node banyan.Atom) run {
		if node == a.view.self {
			return a.children[key].run()
		}
		return a.peers[node].runs[key]
	})
	if a.takesBack(a.children[key], s) {
		s.owner, s.ownerRun = a.view.self, run{}
	}
	return s
}

func (a *agent) reconcileAll(now time.Time) {
	confirmed := a.confirmed()
	// Claims are in the order of their rounds. Those that all peers have acknowledged may now start.
	for a.settled && len(a.unconfirmed) > 0 && a.unconfirmed[0].round <= confirmed {
		a.dirty[a.unconfirmed[0].key] = true
		a.unconfirmed = a.unconfirmed[1:]
	}
	if len(a.dirty) > 0 {
		for key := range a.dirty {
			a.reconcile(key, confirmed, now)
		}
		a.dirty = map[string]bool{}
	}
	// The steps above may have freed slots for constructors.
	for len(a.queued) > 0 && a.starting < maxStarting {
		c := a.queued[0]
		a.queued = a.queued[1:]
		c.queued = false
		a.reconcile(c.key, confirmed, now)
	}
}

// reconcile takes a key as far as it can go now, and publishes the result.
func (a *agent) reconcile(key string, confirmed round, now time.Time) {
	args := a.keys.Get(key).Data
	s := a.survey(key)
	c := a.children[key]
	if c == nil && args != nil && s.owner == a.view.self && a.settled {
		c = &child{key: key, args: args, usedAt: now, seen: procinfo.Child{ID: key}}
		a.children[key] = c
	}
	if c != nil {
		for a.advance(c, args, s, confirmed, now) {
			s = a.survey(key) // this node's own run is a part of it
		}
		a.announceRun(c)
		if c.phase == idle && c.failures == 0 && c.parcel == nil {
			c.stopTimer()
			delete(a.children, key)
		}
	}
	a.dir.publish(key, locationOf(args, s))
}

func (a *agent) announceRun(c *child) {
	if r := c.run(); r != c.announced {
		c.announced = r
		a.runs[c.key] = r
	}
}

// advance takes one step, and reports whether another may follow. args is nil if the key has been removed.
func (a *agent) advance(c *child, args []byte, s survey, confirmed round, now time.Time) bool {
	outdated := !bytes.Equal(c.args, args)
	mine := s.owner == a.view.self
	claimedByOwner := !mine && s.ownerRun.Held
	c.superseded = c.superseded || outdated
	if c.abandoned && c.phase >= starting {
		a.stopAtOnce(c, now)
		return false
	}
	switch c.phase {
	case idle:
		// Failures count only against the arguments that caused them, and not for ever.
		pardoned := c.failures > 0 && now.Sub(c.since) >= pardonAfter
		if outdated || pardoned {
			c.args = args
			c.forgetFailures()
			return true
		}
		if !s.ownerRun.PID.IsZero() && s.ownerRun.Strikes == 0 { // it has recovered; the strikes only keep it there
			c.failure = ""
			c.delay, c.notBefore = 0, time.Time{}
		}
		if args != nil && mine && a.settled {
			a.claim(c, s, now)
			return true
		}
		if c.failures > 0 {
			a.wakeAt(c, c.since.Add(pardonAfter))
		}
		return a.expireParcel(c, args, s, now) || a.abandonParcel(c, s, now)
	case claimed:
		if a.lingers(c, now) {
			return false
		}
		if c.abandoned { // its claim is void
			c.abandoned = false
			a.enter(c, idle, now)
			return true
		}
		if outdated || a.yields(c, s) {
			a.enter(c, idle, now)
			return true
		}
		if c.ready && now.Sub(c.readyAt) >= slowStart { // its old process is slow to stop: let others use the slot
			a.uncount(c)
		}
		acknowledged := a.settled && c.claimedIn <= confirmed
		if c.granted || acknowledged {
			a.startWhenDue(c, s.heldElsewhere, now)
		}
	case starting:
		if now.Sub(c.since) >= slowStart {
			a.uncount(c)
			if outdated || claimedByOwner || c.interrupted || a.startIsUseless(c, s, now) {
				a.abortStart(c, now)
			}
		}
	case running:
		if goal := a.goal(c, args, s, now); goal != handover.Stay || c.attempt.stop.Phase != handover.Serving {
			a.continueStop(c, goal, a.exitReason(c, args, s, goal), now)
			if c.phase != running || c.attempt.stop.Phase != handover.Serving {
				return c.phase != running
			}
		}
		if c.failures > 0 && now.Sub(c.since) >= stableAfter {
			c.forgetFailures()
			return true
		}
		if c.failures > 0 {
			a.wakeAt(c, c.since.Add(stableAfter))
		}
		if a.decl.idle > 0 {
			// A child has one timer, which is set for whichever comes first.
			idleFirst := c.attempt.usedAt().Add(a.decl.idle).Before(c.since.Add(stableAfter))
			if c.failures == 0 || idleFirst {
				a.wakeWhenIdle(c, now)
			}
		}
	case stopping:
		goal := a.goal(c, args, s, now)
		a.continueStop(c, goal, a.exitReason(c, args, s, goal), now)
	}
	return false
}

// yields reports whether this node should give up its claim to a key.
func (a *agent) yields(c *child, s survey) bool {
	if s.owner == a.view.self {
		return false
	}
	if a.shutdown.begun {
		return true
	}
	if s.owner == "" { // all nodes drain
		return false
	}
	// A key that has run here stays until the owner can take it, which one in a minority cannot.
	return a.settled || s.ownerRun.Held || !c.granted
}

func (a *agent) claim(c *child, s survey, now time.Time) {
	c.claimedIn, c.granted = a.round, false
	if !s.running.IsZero() { // it may be in use there
		c.usedAt = now
	}
	a.announce = true
	a.unconfirmed = append(a.unconfirmed, claim{c.key, a.round})
	a.enter(c, claimed, now)

	// A key that goes from node to node continues its backoff. One bad node says nothing about the next.
	if s.strikes > 1 && s.running.IsZero() {
		c.delay = 0
		for range min((s.strikes-1)*failuresPerStrike, 64) {
			c.delay = a.decl.backoff.Next(c.delay, 0)
		}
		c.notBefore = now.Add(c.delay)
	}
}

func (a *agent) enter(c *child, next phase, now time.Time) {
	if c.phase == idle {
		a.held++
	}
	if next == idle {
		a.held--
		a.uncount(c)
	}
	c.ready = false
	c.phase, c.since = next, now
}

// startWhenDue starts a key, or reserves a slot for it while another node still holds it.
func (a *agent) startWhenDue(c *child, heldElsewhere bool, now time.Time) {
	switch {
	case now.Before(c.notBefore):
		a.wakeAt(c, c.notBefore)
	case !c.ready && a.starting >= maxStarting:
		if !c.queued {
			c.queued = true
			a.queued = append(a.queued, c)
		}
	case !heldElsewhere:
		c.granted, c.final = true, a.shutdown.begun
		c.superseded, c.abandoned = false, false
		a.enter(c, starting, now)
		a.start(c)
		a.wakeAt(c, now.Add(slowStart))
	case !c.ready: // the holder stops its process only when it sees this
		c.ready, c.readyAt = true, now
		a.count(c)
		a.wakeAt(c, now.Add(slowStart))
	}
}

func (a *agent) wakeAt(c *child, at time.Time) {
	c.stopTimer()
	c.timer = a.self.SendAfter(time.Until(at), wake{c.key})
}

func (c *child) stopTimer() {
	if c.timer != nil {
		c.timer.Stop()
	}
}
