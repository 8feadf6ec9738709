// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/handover"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/restart"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	// stopPoll is the interval at which a stop that could not proceed is tried again.
	stopPoll = 20 * time.Millisecond

	maxFailureText = 300
)

// attempt is one start of a child, and the process that results.
type attempt struct {
	agent       *agent // other goroutines may use only its self, log and dir
	key         string
	incarnation incarnation
	began       time.Time

	// Its process and its goroutines use these.
	self       atomic.Pointer[banyan.Self] // set before the constructor runs
	crash      atomic.Pointer[banyan.CrashReport]
	failed     atomic.Bool // the start has failed, perhaps without a process
	decided    atomic.Bool // by the end of the constructor or by abortStart, whichever is first
	goroutines atomic.Int32
	report     atomic.Uint32 // a handover.Report
	withdrawn  atomic.Bool
	released   pace.Latch
	left       atomic.Pointer[[]leftover.Cast] // set before a process that moves exits
	passesOn   atomic.Bool                     // it was withdrawn for a successor, which gets its casts
	ended      atomic.Bool

	stateRefused atomic.Bool // this build cannot decode the inherited state

	machine      turn.Machine[banyan.Message] // nil unless its state is a state machine; only its process uses it
	machineMoves bool                         // it is part of the state that moves

	timerMoves func(turn.Leftover) bool // set after the constructor, if its state moves

	// For a key that can be idle.
	used       atomic.Int64 // a time.Duration since began
	owes       atomic.Bool  // it has owed a reply at some time since then
	hasHandled atomic.Bool  // a message that counts

	// These belong to the start until started, and to the agent once it has succeeded.
	inherited contents
	state     *movingState // nil if it does not move
	stateErr  error

	// Only the agent uses these.
	aborted      bool // abortStart has come first, so the process inherits nothing
	stop         handover.State
	withdrawnIn  round // valid if withdrawn
	fenced       bool
	hasSuccessor bool      // one has been ready during its stop
	moved        bool      // valid if ended: it leaves its state
	endedAt      time.Time // valid if ended
}

func (t *attempt) pid() banyan.PID {
	if self := t.self.Load(); self != nil {
		return self.PID()
	}
	return banyan.PID{}
}

// begin precedes the constructor.
func (t *attempt) begin(self *banyan.Self) {
	t.self.Store(self)
	hooks.WatchGoroutines(self, func(delta int32) {
		if t.goroutines.Add(delta) == 0 && t.ended.Load() {
			t.wakeAgent()
		}
	})
}

// constructed follows a constructor that has succeeded.
func (t *attempt) constructed(self *banyan.Self) error {
	if t.stateErr != nil {
		return t.stateErr
	}
	t.touch()
	if t.state != nil {
		t.timerMoves = hooks.MoveTimers(self)
	}
	if t.machineMoves {
		t.machine.MoveTimeouts()
	}
	if t.decided.CompareAndSwap(false, true) { // otherwise it is about to exit, and would lose the casts
		t.inheritTimers(self)
		t.inherit(self)
	}
	return nil
}

func (t *attempt) tell(r handover.Report) {
	t.report.Store(uint32(r))
	t.wakeAgent()
}

func (t *attempt) wakeAgent() { hooks.Do(t.agent.self, func() { t.agent.markDirty(t.key) }) }

// end records that the process has exited, or has failed to start.
func (t *attempt) end() {
	t.endedAt = time.Now()
	t.ended.Store(true)
	t.released.Open() // it may have been killed while it was parked
}

// start fetches the parcels of a key and runs the constructor, without waiting for either.
func (a *agent) start(c *child) {
	t := &attempt{agent: a, key: c.key, incarnation: a.keys.Dots(c.key), began: time.Now(), inherited: a.takeParcel(c)}
	c.attempt = t
	c.interrupted = false
	c.killAt = time.Time{}
	a.count(c)
	spec := a.decl.child(c.key, c.args, t)
	holders := a.parcelHolders(c.key)
	onCrash := banyan.OnCrash(func(r banyan.CrashReport) { t.crash.Store(&r) })
	opts := []banyan.SpawnOption{banyan.Linked(), hooks.Supervised(&c.seen), onCrash}
	if a.decl.idle > 0 {
		opts = append(opts, hooks.OnUse(t.noteUse))
	}
	a.self.Go(func(ctx context.Context) error {
		for _, holder := range holders {
			fetched, err := fetchFrom(ctx, holder, t.key)
			if err != nil {
				a.log.Error("state and casts lost: the previous node does not answer", "key", t.key, "error", err)
			}
			t.inherited.add(fetched)
		}
		_, err := spec.Start(a.self, opts...)
		t.failed.Store(err != nil)
		hooks.Do(a.self, func() { a.started(c, err) })
		return nil
	})
}

func (a *agent) count(c *child) {
	if !c.counted {
		c.counted = true
		a.starting++
	}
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
		c.attempt.aborted = c.attempt.decided.CompareAndSwap(false, true)
		if !c.attempt.aborted && !c.abandoned { // it has just succeeded, and gets a handover
			return
		}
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
	t := c.attempt
	if err != nil || t.aborted { // the parcel goes to the next start, here or elsewhere
		unused := t.inherited
		if t.stateRefused.Load() {
			unused.state = packedState{}
		}
		a.keepParcel(c, unused)
	}
	if err == nil { // after a timeout, the constructor may still read them
		t.inherited = contents{}
	} else {
		t.end()
	}
	switch {
	case err != nil && c.interrupted:
		a.enter(c, claimed, time.Now())
		return
	case err != nil:
		a.failed(c, err)
		return
	case c.interrupted:
		t.stop = handover.State{Phase: handover.Terminating, Since: time.Now(), Withdrawn: true}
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
	c.attempt.end()
	a.dir.endStop(c.key)
	if left := c.attempt.left.Swap(nil); left != nil {
		a.keepParcel(c, contents{casts: *left})
	}
	if c.attempt.stop.Phase <= handover.Quieting && !c.abandoned { // nobody has asked it to exit
		a.failed(c, reason)
		return
	}
	t := c.attempt
	report := t.crash.Load()
	if report != nil {
		report.Log(a.log.With("key", c.key), "it was stopping")
	}
	t.moved = t.hasSuccessor && report == nil && errors.Is(reason, ErrMoved)
	if t.stop.Expiring {
		a.removeUnused(c)
	}
	a.enter(c, claimed, time.Now()) // it is released when its goroutines have returned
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
	c.failure = fmt.Sprintf("on %s: %s", a.view.self, clip.Text(text, maxFailureText))
	c.history = &ops.KeyHistory{Restarts: int(c.seen.Restarts.Add(1)), LastError: c.failure, FailedAt: now}
	if c.failures > 1 || !a.decl.restartsAtOnce {
		c.delay = a.decl.backoff.Next(c.delay, 0)
		c.notBefore = now.Add(restart.Jitter(c.delay))
	}
	a.enter(c, claimed, now)
	a.removeIfFailsUnused(c, now)

	isOrderly := !banyan.Abnormal(reason) || errors.Is(reason, banyan.ErrNodeStopped)
	if report == nil && isOrderly { // there is nothing to log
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

func (a *agent) kill(c *child) {
	if a.decl.shutdown > 0 {
		a.log.Error("process killed: it did not stop in time", "key", c.key, "shutdown", a.decl.shutdown)
	}
	_ = banyan.SendExit(a.self, c.attempt.pid(), banyan.ErrKill) // it may have exited
}

// shutdownOf returns how long a child may take to stop. It is 0 for supervisor.Kill.
func shutdownOf(spec supervisor.Spec) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return min(max(spec.Patience(), 0), century)
}
