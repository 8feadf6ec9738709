// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

// The fence proves that no more casts will reach a process through its key:
//
//  1. The holder withdraws the PID, and names that round in its updates.
//  2. Each peer stops handing out the PID, waits until its casts are in the connection's buffer, and answers.
//  3. That answer can overtake a large cast, because a connection keeps only the order of each sender. So the holder
//     then monitors a name that does not exist on the peer. The Down has no sender, and overtakes nothing.

const (
	fencePoll = 5 * time.Millisecond
	// maxCastTime is how long a cast can delay a fence. It matters only if its sender has panicked, or is stuck.
	maxCastTime = 30 * time.Second

	unusedName banyan.Atom = "$banyan_roster_fence"
)

// peerFence is the state of the fences between this node and a peer. All rounds only grow.
type peerFence struct {
	supported bool // the peer's build has fences and parcels

	// The peer's rounds.
	asked, passed round

	// This node's rounds.
	answered round
	probing  round // valid while probe is not zero
	probe    banyan.Reference
	cleared  round
}

// pollFences makes the agent check the casts in flight again.
type pollFences struct{}

func (a *agent) beginFence(t *attempt) {
	t.withdrawnIn, a.fenceRound = a.round, a.round
	a.fencing = append(a.fencing, t)
	a.announce = true
	a.flushSoon()
}

// completeFences finds the processes whose fence is complete. It precedes reconcile.
func (a *agent) completeFences() {
	if len(a.fencing) == 0 {
		return
	}
	cleared := a.fenceRound
	if a.castsInFlightTo(a.view.self) {
		cleared = 0
	}
	for _, p := range a.peers {
		if p.answers() {
			a.probeFence(p)
			cleared = min(cleared, p.fence.cleared)
		}
	}
	for len(a.fencing) > 0 && a.fencing[0].withdrawnIn <= cleared {
		t := a.fencing[0]
		a.fencing[0] = nil
		a.fencing = a.fencing[1:]
		t.fenced = true
		a.dirty[t.key] = true
	}
}

func (a *agent) probeFence(p *peer) {
	f := &p.fence
	if !f.supported { // its ack says at least that it no longer hands out the PID
		f.answered = min(p.acked, a.fenceRound)
	}
	if f.answered > f.cleared && f.probe == (banyan.Reference{}) {
		f.probing, f.probe = f.answered, a.self.MonitorName(unusedName, p.name)
	}
}

func (a *agent) probeReturned(monitor banyan.Reference) {
	for _, p := range a.peers {
		if f := &p.fence; f.probe == monitor {
			f.cleared, f.probe = f.probing, banyan.Reference{}
		}
	}
}

// passFences answers the fences of the peers. It follows reconcile, which has published their withdrawals.
func (a *agent) passFences() {
	for _, p := range a.peers {
		if f := &p.fence; p.state == synced && f.asked > f.passed && !a.castsInFlightTo(p.name) {
			f.passed = f.asked
			p.owed = max(p.owed, owedUpdate)
		}
	}
}

// castsInFlightTo reports whether casts to withdrawn processes of a node are being sent. If so, a flush follows.
func (a *agent) castsInFlightTo(node banyan.Atom) bool {
	if !a.dir.sendsToWithdrawn(node) {
		return false
	}
	if !a.pollsFences {
		a.pollsFences = true
		a.self.SendAfter(fencePoll, pollFences{})
	}
	return true
}

// withdrawal is a process that the directory no longer hands out, while casts to it were being sent.
type withdrawal struct {
	node  banyan.Atom
	casts *atomic.Int32
	at    time.Time
}

func (w withdrawal) isOver() bool { return w.casts.Load() == 0 || time.Since(w.at) >= maxCastTime }

// withdraw remembers the casts in flight to a location that is being replaced. It is called with mu held.
func (d *directory) withdraw(l location) {
	if l.casts != nil && l.casts.Load() > 0 {
		d.withdrawn = append(slices.DeleteFunc(d.withdrawn, withdrawal.isOver), withdrawal{l.pid.Node, l.casts, time.Now()})
	}
}

func (d *directory) sendsToWithdrawn(node banyan.Atom) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.ContainsFunc(d.withdrawn, func(w withdrawal) bool { return w.node == node && !w.isOver() })
}

// beginCast counts a cast to a process until the caller decrements the result. That is nil if pid has been withdrawn.
func (d *directory) beginCast(key string, pid banyan.PID) *atomic.Int32 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	l := d.keys[key]
	if l.pid != pid {
		return nil
	}
	l.casts.Add(1)
	return l.casts
}
