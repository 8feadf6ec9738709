// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/handover"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/turn"
)

// This file gives package handover its facts, and applies its decisions.

// goal returns what should become of a process.
func (a *agent) goal(c *child, args []byte, s survey, now time.Time) handover.Goal {
	switch {
	case c.superseded || !bytes.Equal(c.args, args):
		return handover.Retire
	case c.attempt.stop.Phase == handover.Serving && a.isIdle(c, now):
		return handover.Expire
	case a.stranded(s):
		return handover.Retire
	case s.owner == a.view.self || !s.ownerRun.Held:
		return handover.Stay
	case !s.ownerRun.PID.IsZero(): // this one is a duplicate
		return handover.Retire
	case !a.peers[s.owner].fence.supported:
		return handover.Retire
	case s.ownerRun.Ready:
		return handover.Move
	}
	return handover.Stay
}

// exitReason returns the reason for a process that is told to stop now.
func (a *agent) exitReason(c *child, args []byte, s survey, goal handover.Goal) error {
	switch {
	case args == nil || goal == handover.Expire:
		return banyan.Shutdown(ErrRemoved)
	case !bytes.Equal(c.args, args):
		return banyan.ErrShutdown
	case c.superseded: // it has been added again
		return banyan.Shutdown(ErrRemoved)
	case a.stranded(s):
		return banyan.ErrShutdown
	}
	return banyan.Shutdown(ErrMoved)
}

// continueStop takes the stop of a process as far as it can go now.
func (a *agent) continueStop(c *child, goal handover.Goal, reason error, now time.Time) {
	t := c.attempt
	self := t.self.Load()
	t.hasSuccessor = t.hasSuccessor || goal == handover.Move
	for {
		info, _ := a.node.Info(t.pid()) // if it has exited, its Exit follows
		owed := hooks.Owed(self)
		if a.shutdown.hurries(now) {
			owed = 0
		}
		var step handover.Step
		t.stop, step = t.stop.Next(handover.Facts{
			Now:        now,
			Goal:       goal,
			Urgent:     a.status.Draining,
			Shutdown:   a.decl.shutdown,
			Report:     handover.Report(t.report.Load()),
			Fenced:     t.fenced,
			Owed:       owed,
			Goroutines: int(t.goroutines.Load()),
			Handled:    info.Turns,
		})
		switch step.Action {
		case handover.Wait:
			if !step.Until.IsZero() {
				a.wakeAt(c, step.Until)
			}
			return
		case handover.Depart:
			hooks.Depart(self, reason, courier{t, t.stop.Expiring})
		case handover.Resume:
			t.report.Store(uint32(handover.Nothing))
			t.touch() // a message is waiting, or has just been handled
		case handover.Withdraw:
			if t.hasSuccessor && errors.Is(reason, ErrMoved) {
				t.passesOn.Store(true)
			}
			a.dir.beginStop(c.key, t.pid())
			t.withdrawn.Store(true)
			a.enter(c, stopping, now)
			a.beginFence(t)
		case handover.Mark:
			hooks.Do(self, func() { t.tell(handover.Drained) })
		case handover.Stop:
			hooks.Do(self, func() {
				t.tell(handover.Terminates)
				if t.passesOn.Load() {
					t.leavePostponed()
				}
				self.Stop(reason)
			})
		case handover.Release:
			t.released.Open()
		case handover.Kill:
			a.enter(c, stopping, now)
			a.kill(c)
		}
	}
}

// maxLingerAfterFailedStart bounds the wait for goroutines that only Terminate, which has not run, may unblock.
const maxLingerAfterFailedStart = 5 * time.Second

// lingers reports whether the goroutines of the last process still run. The key stays held for that long, so that they
// overlap with no successor, on any node.
func (a *agent) lingers(c *child, now time.Time) bool {
	t := c.attempt
	if t == nil {
		return false
	}
	left := t.goroutines.Load()
	if left == 0 && t.moved && t.state != nil && !c.superseded && !c.abandoned {
		a.packState(c, t.state)
		t.state = nil
		left = 1
	}
	if left > 0 && a.decl.shutdown > 0 {
		limit := a.decl.shutdown
		if t.failed.Load() {
			limit = min(limit, maxLingerAfterFailedStart)
		}
		if deadline := t.endedAt.Add(limit); now.Before(deadline) {
			a.wakeAt(c, deadline)
			return true
		}
		a.log.Error("goroutines did not stop in time: return when the context of Self.Go is done",
			"key", c.key, "goroutines", left, "shutdown", a.decl.shutdown, "state_lost", t.moved && t.state != nil)
	}
	c.attempt = nil
	a.shutdown.progressAt = now
	return false
}

// courier follows the departure of a process. Its methods run in that process.
type courier struct {
	*attempt
	expires bool // it stops only if it is still idle
}

func (c courier) Accepts(casts []turn.Leftover) bool {
	if c.withdrawn.Load() { // its successor no longer wants them
		return false
	}
	if c.expires {
		return len(casts) == 0 && len(c.postponedCasts()) == 0 && c.isIdle(time.Now())
	}
	if c.state == nil && slices.ContainsFunc(casts, leftover.OfState) { // they belong to the state that stays behind
		return false
	}
	_, err := leftover.Pack(casts)
	return err == nil
}

func (c courier) Declined() { c.tell(handover.Declined) }

func (c courier) Terminating() {
	c.leavePostponed()
	c.tell(handover.Terminates)
}

func (c courier) Park() {
	c.tell(handover.Parks)
	life := c.agent.self.Context()
	defer context.AfterFunc(life, c.released.Open)()
	if c.released.Wait(c.self.Load()) != nil { // an exit signal has ended the wait, but not the need for the fence
		_ = c.released.Wait(life) // it fails if the agent has exited
	}
}

func (c courier) Take(leftovers []turn.Leftover) { c.leaveQueued(leftovers) }
