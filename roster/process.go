// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/restart"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	// castGrace is how long a process that is to stop still receives, until the other nodes have learned of that.
	castGrace = 50 * time.Millisecond
	// stopPoll is the interval at which a stop that could not proceed is tried again.
	stopPoll = 20 * time.Millisecond

	maxFailureText = 300
)

// attempt is one start of a child. Its process writes it.
type attempt struct {
	process atomic.Pointer[banyan.PID] // set before the constructor runs
	crash   atomic.Pointer[banyan.CrashReport]
	failed  atomic.Bool // the start has failed, perhaps without a process
}

func (t *attempt) pid() banyan.PID {
	if pid := t.process.Load(); pid != nil {
		return *pid
	}
	return banyan.PID{}
}

// start runs the constructor, without waiting for it.
func (a *agent) start(c *child) {
	t := &attempt{}
	c.attempt = t
	c.retired, c.interrupted = false, false
	c.killAt = time.Time{}
	c.counted = true
	a.starting++
	spec := a.decl.child(c.key, c.args, func(self *banyan.Self) { t.process.Store(new(self.PID())) })
	onCrash := banyan.OnCrash(func(r banyan.CrashReport) { t.crash.Store(&r) })
	a.self.Go(func(context.Context) error {
		_, err := spec.Start(a.self, banyan.Linked(), banyan.Supervised(&c.seen), onCrash)
		t.failed.Store(err != nil)
		hooks.Do(a.self, func() { a.started(c, err) })
		return nil
	})
}

func (a *agent) uncount(c *child) {
	if c.counted {
		c.counted = false
		a.starting--
	}
}

// abortStart cancels the context of a constructor, and kills its process after its Shutdown.
func (a *agent) abortStart(c *child, now time.Time) {
	pid := c.attempt.pid()
	switch {
	case pid.IsZero():
		a.wakeAt(c, now.Add(stopPoll))
	case !c.interrupted:
		c.interrupted = true
		c.killAt = now.Add(a.decl.shutdown)
		_ = banyan.SendExit(a.self, pid, banyan.ErrShutdown) // it may have exited
		a.wakeAt(c, c.killAt)
	case !now.Before(c.killAt):
		a.kill(c)
	}
}

func (a *agent) started(c *child, err error) {
	a.uncount(c)
	c.stopTimer()
	a.markDirty(c.key)
	switch {
	case err != nil && c.interrupted:
		a.enter(c, idle, time.Now())
		return
	case err != nil:
		a.failed(c, err)
		return
	case c.interrupted:
		a.enter(c, stopping, time.Now())
	default:
		a.enter(c, running, time.Now())
	}
	a.byPID[c.attempt.pid()] = c
	_ = a.self.Link(c.attempt.pid()) // repeats the Exit of a process that has exited already
}

func (a *agent) exited(pid banyan.PID, reason error) {
	c := a.byPID[pid]
	if c == nil {
		return
	}
	delete(a.byPID, pid)
	a.markDirty(c.key)
	if c.phase == running {
		a.failed(c, reason)
		return
	}
	if report := c.attempt.crash.Load(); report != nil {
		report.Log(a.log.With("key", c.key), "it was stopping")
	}
	a.enter(c, idle, time.Now())
}

// failed schedules a restart, for which the child keeps its claim.
func (a *agent) failed(c *child, reason error) {
	now := time.Now()
	report := c.attempt.crash.Load()
	if report != nil {
		reason = report.Reason
	}
	text := guard.ErrorText(guard.Sound(reason))
	c.failures++
	c.failure = fmt.Sprintf("on %s: %s", a.view.self, strings.ToValidUTF8(text[:min(len(text), maxFailureText)], ""))
	c.seen.Restarts.Add(1)
	if c.failures > 1 || !a.decl.restartsAtOnce {
		c.delay = a.decl.backoff.Next(c.delay, 0)
		c.notBefore = now.Add(restart.Jitter(c.delay))
	}
	a.enter(c, claimed, now)

	if report == nil && (!banyan.Abnormal(reason) || errors.Is(reason, banyan.ErrNodeStopped)) {
		return
	}
	times, say := a.failures.Count(text, now)
	if !say {
		return
	}
	outcome := fmt.Sprintf("restarted in %v", c.delay)
	if c.failures%failuresPerStrike == 0 {
		outcome = "it keeps failing here, and goes to another node if there is one"
	}
	if report == nil {
		report = &banyan.CrashReport{PID: c.attempt.pid(), Reason: reason}
	}
	report.Log(a.log.With("key", c.key, "failures", c.failures, "similar_in_roster", times), outcome)
}

// continueStop lets a process handle what has been sent to it, and kills it after its Shutdown.
func (a *agent) continueStop(c *child, now time.Time) {
	if retireAt := c.since.Add(castGrace); now.Before(retireAt) {
		a.wakeAt(c, retireAt)
		return
	}
	if c.killAt.IsZero() { // not from c.since: the agent may have stalled
		c.killAt = now.Add(a.decl.shutdown)
	}
	switch {
	case !now.Before(c.killAt):
		a.kill(c)
	case c.retired || a.decl.retire(a.self, c.attempt.pid()) == nil:
		c.retired = true
		a.wakeAt(c, c.killAt)
	default: // its mailbox is full
		a.wakeAt(c, now.Add(stopPoll))
	}
}

func (a *agent) kill(c *child) {
	if a.decl.shutdown > 0 {
		a.log.Error("process killed: it did not stop in time", "key", c.key, "shutdown", a.decl.shutdown)
	}
	_ = banyan.SendExit(a.self, c.attempt.pid(), banyan.ErrKill) // it may have exited
}

// stopAll stops all processes at once, as a supervisor does, and waits for them. It tells the peers of each exit, and
// keeps sending heartbeats, so that they start no key too early.
func (a *agent) stopAll() {
	a.status = status{Joined: true, Draining: true, Stopping: true, Weight: a.status.Weight}
	deadline := time.Now().Add(a.decl.shutdown)
	for polls := 0; len(a.children) > 0; polls++ {
		late := !time.Now().Before(deadline)
		for key, c := range a.children {
			if a.interrupt(c, late) {
				delete(a.children, key)
			}
			a.announceRun(c)
		}
		a.announce = polls%int(tickInterval/stopPoll) == 0
		for _, p := range a.peers {
			p.congested = false
		}
		a.sendUpdates()
		if len(a.children) > 0 {
			time.Sleep(stopPoll)
		}
	}
}

// interrupt sends a process one exit signal, and kills it if it is late. It reports whether the child is done.
func (a *agent) interrupt(c *child, late bool) (done bool) {
	if c.phase >= starting && !c.attempt.failed.Load() {
		c.phase = stopping
		pid := c.attempt.pid() // zero if the constructor has yet to begin; the link then stops it
		_, alive := a.node.Info(pid)
		if alive && late {
			a.kill(c)
		} else if alive && !c.interrupted {
			c.interrupted = true
			_ = banyan.SendExit(a.self, pid, banyan.ErrShutdown) // it may have exited
		}
		if !late && (alive || pid.IsZero()) {
			return false
		}
	}
	c.phase = idle
	c.forgetFailures()
	return true
}

// shutdownOf returns how long a child may take to stop. It is 0 for supervisor.Kill.
func shutdownOf(spec supervisor.Spec) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return min(max(spec.Patience(), 0), century)
}
