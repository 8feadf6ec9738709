// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
)

// An agent that is asked to stop says that it drains, and keeps running until it has no process and no parcel. So its
// keys move as in a drain. This file adds only what happens to a key that is stranded, because no node takes it:
//
//   - Its process handles its backlog, and runs Terminate.
//   - If it has left a parcel for a successor that has stopped too, it starts here once more and does the same.
//
// An agent that stops claims nothing else, so two of them never wait for each other.

// The wait for other nodes is the roster's Shutdown, within these limits. A short one is meant for the processes, and
// must not cut off a healthy network.
const (
	minSuccessorWait = 5 * time.Second
	maxSuccessorWait = time.Minute
)

// shutdown is the state of an agent that has been asked to stop. The other fields are valid once it has begun.
type shutdown struct {
	begun bool
	exits bool // when it has finished. Otherwise its node stops, and its supervisor would restart it

	// progressAt is when it began, a process last ended, or a part of a parcel was fetched. No key starts more than
	// once after it has begun, so there is a last progress.
	progressAt time.Time
	hurryAt    time.Time // from then on it waits for no successor and no deferred reply; zero without a deadline

	alone  bool // no other node takes keys, or is about to
	gaveUp bool // it no longer waits for successors that are not ready

	waiting []banyan.Later[bool] // calls of handOver
}

func (a *agent) beginShutdown() {
	if !a.shutdown.begun {
		a.shutdown.begun, a.shutdown.progressAt = true, time.Now()
		a.markChildrenDirty()
	}
	a.flushSoon()
}

func (a *agent) markChildrenDirty() {
	for key := range a.children {
		a.dirty[key] = true
	}
}

// handOver asks the local agent to give up its keys, and is answered when it has.
type handOver struct{ HurryAt time.Time }

// Call begins the shutdown, and defers the reply.
func (m handOver) Call(a *agent, self *banyan.Self) (bool, error) {
	a.beginShutdown()
	a.hurry(m.HurryAt)
	a.shutdown.waiting = append(a.shutdown.waiting, banyan.Defer[bool](self))
	return false, nil
}

// hurryTime returns shutdown.hurryAt for a node that must have stopped by a deadline.
func hurryTime(deadline time.Time) time.Time { return time.Now().Add(time.Until(deadline) / 4) }

func (a *agent) hurry(at time.Time) {
	if s := &a.shutdown; s.hurryAt.IsZero() || at.Before(s.hurryAt) {
		s.hurryAt = at
		a.self.SendAfter(time.Until(at), flushNow{})
	}
}

// handOverAtStop makes Node.Stop move the keys before it signals all processes. That gets half of the time that is
// left, so that every process of the node still has time for its Terminate.
func handOverAtStop(node *banyan.Node, agentName banyan.Atom) {
	node.AtStop(func(ctx context.Context) {
		deadline, stopping := hooks.StopDeadline(node)
		if !stopping || ctx.Err() != nil { // package boot runs hooks early, and then stops the supervisors in order
			return
		}
		left := time.Until(deadline)
		request := handOver{HurryAt: hurryTime(deadline)}
		// After an error the agent has exited, or continues while the node stops.
		_, _ = banyan.Call(node.Context(ctx), banyan.At[*agent](agentName, ""), request, banyan.Timeout(left/2))
	})
}

func (a *agent) successorWait() time.Duration {
	return min(max(a.decl.shutdown, minSuccessorWait), maxSuccessorWait)
}

func (s *shutdown) hurries(now time.Time) bool { return !s.hurryAt.IsZero() && !now.Before(s.hurryAt) }

// checkSuccessors follows settle.
func (a *agent) checkSuccessors(now time.Time) {
	s := &a.shutdown
	if !s.begun {
		return
	}
	takers := a.names(func(p *peer) bool { return p.present() && !p.status.Draining })
	alone := len(takers) == 0
	gaveUp := s.gaveUp || s.hurries(now) || now.Sub(s.progressAt) >= a.successorWait()
	if a.ticked || alone != s.alone || gaveUp != s.gaveUp {
		a.markChildrenDirty()
	}
	s.alone, s.gaveUp = alone, gaveUp
}

// stranded reports whether this agent stops, and no other will take a key.
func (a *agent) stranded(s survey) bool {
	if a.shutdown.alone {
		return true
	}
	return a.shutdown.gaveUp && !s.ownerRun.Ready
}

// overdue reports whether parcels have waited too long: first for a successor, and then for a start on this node.
func (a *agent) overdue(now time.Time) bool {
	return now.Sub(a.shutdown.progressAt) >= 2*a.successorWait()
}

// takesBack reports whether a key must start here once more, to handle its parcel. c may be nil.
func (a *agent) takesBack(c *child, s survey) bool {
	if !a.stranded(s) || s.heldElsewhere {
		return false
	}
	if c == nil || c.phase > claimed || c.parcel == nil || c.parcel.isFetched() {
		return false
	}
	return !c.final && !a.givingWay && !a.overdue(time.Now())
}

// startIsUseless reports whether a slow constructor only delays the shutdown.
func (a *agent) startIsUseless(c *child, s survey, now time.Time) bool {
	if !a.stranded(s) {
		return false
	}
	// A final start has a parcel to handle, and is worth as much time as a successor.
	return !c.final || now.Sub(c.since) >= a.successorWait()
}

// abandonParcel drops a parcel that only delays the shutdown. It reports whether it has.
func (a *agent) abandonParcel(c *child, s survey, now time.Time) bool {
	cannotRunHere := c.final || a.givingWay
	switch {
	case !a.shutdown.begun || c.parcel == nil:
		return false
	case c.parcel.isFetched() && !s.heldElsewhere: // its successor has come and gone
	case a.shutdown.alone && !s.heldElsewhere && cannotRunHere: // nor anywhere else
	case !a.overdue(now):
		return false
	}
	a.dropParcel(c, "the roster has stopped on this node")
	return true
}

// finishShutdown ends a flush.
func (a *agent) finishShutdown() {
	s := &a.shutdown
	if !s.begun || a.held+a.parcels > 0 {
		return
	}
	for _, reply := range s.waiting {
		_ = reply.Reply(true) // the caller may have given up
	}
	s.waiting = nil
	if s.exits {
		a.self.Stop(banyan.ErrShutdown)
	}
}

// Terminate keeps the keys for the next agent. If the agent has crashed, its links stop the processes.
func (a *agent) Terminate(self *banyan.Self, _ error) {
	a.dir.close(self.PID())
	a.dir.keep(a.keys)
}
