// SPDX-License-Identifier: Apache-2.0

package doze

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

const (
	// settleTime is how long the clock runs after a fault or a change of the members. It exceeds the five minutes after
	// which the database replaces a missing voter and the balancer resumes during an update.
	settleTime = 6 * time.Minute
	// margin is how long the clock runs at each end of a Pass. It exceeds the five seconds of the slowest polls whose
	// results a test can see.
	margin = 6 * time.Second
	// wakeTime is how long the clock runs at least once it has resumed.
	wakeTime = align.Heartbeat
	// quietTime is how long the network must have been silent for a pause. It is far less than a heartbeat.
	quietTime = 10 * time.Millisecond
	// busyPoll is how often Pass checks whether holds have been released.
	busyPoll = 100 * time.Millisecond
)

// Clock is the time of a simulation without its pauses. It is safe for concurrent use, and calls no other package, so
// its methods may be called with any lock held. All methods except Pass and ReportTo accept a nil
// Clock.
type Clock struct {
	mu       sync.Mutex
	timers   map[*Timer]struct{} // that were started, and may not have fired
	skipped  time.Duration       // by the pauses that have ended
	pausedAt time.Time           // zero while the clock runs
	resumed  chan struct{}       // closed when the pause ends
	runUntil time.Time           // no pause begins before
	runCause Cause               // of runUntil
	holds    [causes]int         // no pause begins while there are any
	report   func(string)        // nil: a slow Pass is not reported
}

// New returns a clock that runs.
func New() *Clock { return &Clock{timers: map[*Timer]struct{}{}} }

// ReportTo has each Pass that skips little call f once, with a text that says why.
func (c *Clock) ReportTo(f func(string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report = f
}

// Node is a *banyan.Node.
type Node interface {
	nodelocal.Node
	AtStop(func(context.Context))
}

// Attach makes c the clock of a node until that stops.
func (c *Clock) Attach(node Node) {
	nodelocal.Set(node, c)
	node.AtStop(func(context.Context) { nodelocal.Set[*Clock](node, nil) })
}

// Of returns the clock of a simulated node, and nil for any other.
func Of(node Node) *Clock { return nodelocal.Get[*Clock](node) }

// OfNetwork returns the clock of a simulated host, and nil for any other network.
func OfNetwork(network any) *Clock {
	if host, ok := network.(interface{ DozeClock() *Clock }); ok {
		return host.DozeClock()
	}
	return nil
}

// skippedNow includes the current pause.
func (c *Clock) skippedNow() time.Duration {
	if c.paused() {
		return c.skipped + time.Since(c.pausedAt)
	}
	return c.skipped
}

// Now returns the time without the pauses. Compare it only with other results of Now.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now()
}

func (c *Clock) now() time.Time {
	if c.paused() {
		return c.pausedAt.Add(-c.skipped)
	}
	return time.Now().Add(-c.skipped)
}

func (c *Clock) paused() bool { return !c.pausedAt.IsZero() }

// Since returns the time since a result of Now.
func (c *Clock) Since(t time.Time) time.Duration {
	if c == nil {
		return time.Since(t)
	}
	return c.Now().Sub(t)
}

// Align is [align.Until] on this clock.
func (c *Clock) Align(period time.Duration) time.Duration { return align.From(c.Now(), period) }

// Paused reports whether the clock is paused.
func (c *Clock) Paused() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paused()
}

// Touch reports activity, such as a network write. It resumes the clock.
func (c *Clock) Touch() { c.RunFor(quietTime, Traffic) }

// Disturb reports a fault or a change of the members. It keeps the clock running until the cluster has settled.
func (c *Clock) Disturb() { c.RunFor(settleTime, Settling) }

// RunFor resumes the clock, and keeps it running for at least d.
func (c *Clock) RunFor(d time.Duration, cause Cause) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runFor(d, cause)
}

func (c *Clock) runFor(d time.Duration, cause Cause) {
	now := time.Now()
	if c.paused() {
		c.skipped += now.Sub(c.pausedAt)
		c.pausedAt, d = time.Time{}, max(d, wakeTime)
		close(c.resumed)
		c.rearm()
	}
	if until := now.Add(d); until.After(c.runUntil) {
		c.runUntil, c.runCause = until, cause
	}
}

// Hold is HoldFor(Database).
func (c *Clock) Hold() { c.HoldFor(Database) }

// Release undoes one Hold.
func (c *Clock) Release() { c.ReleaseFor(Database) }

// HoldFor resumes the clock, and keeps it running until ReleaseFor is called with the same cause.
func (c *Clock) HoldFor(cause Cause) { c.hold(cause, 1) }

// ReleaseFor undoes one HoldFor.
func (c *Clock) ReleaseFor(cause Cause) { c.hold(cause, -1) }

func (c *Clock) hold(cause Cause, n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds[cause] += n
	c.runFor(quietTime, cause)
}

// Pass sleeps for d, and pauses the clock meanwhile whenever it can. Shortly before it returns, each Timer fires that
// would have fired without the pauses, so the caller finds the results of recent polls. It needs testing/synctest.
func (c *Clock) Pass(d time.Duration) {
	end := time.Now().Add(d)
	if d > 2*margin {
		c.RunFor(margin, caller)
		c.doze(d - margin)
		c.catchUp()
	} else {
		c.RunFor(d, caller) // another goroutine may be in a long Pass
	}
	<-time.After(time.Until(end))
}

// doze pauses the clock whenever it can, and returns after d.
func (c *Clock) doze(d time.Duration) {
	over, retry := time.NewTimer(d), time.NewTimer(d)
	defer over.Stop()
	defer retry.Stop()
	spent := account{began: time.Now()}
	for {
		wait, cause, resumed := c.tryPause()
		retry.Stop()
		if resumed == nil {
			retry.Reset(wait)
		}
		select {
		case <-over.C:
			return
		case <-retry.C:
			c.tell(spent.charge(cause, wait))
		case <-resumed:
		}
	}
}

func (c *Clock) tell(text string) {
	if text == "" {
		return
	}
	c.mu.Lock()
	report := c.report
	c.mu.Unlock()
	if report != nil {
		report(text)
	}
}

// tryPause returns a channel that is closed when the pause ends, or else when to try again, and why.
func (c *Clock) tryPause() (wait time.Duration, _ Cause, resumed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait = time.Until(c.runUntil)
	held := Cause(slices.IndexFunc(c.holds[:], func(n int) bool { return n > 0 }))
	switch {
	case c.paused():
	case wait > 0 && held >= 0:
		return wait, min(held, c.runCause), nil
	case wait > 0:
		return wait, c.runCause, nil
	case held >= 0:
		return busyPoll, held, nil
	default:
		c.pausedAt, c.resumed = time.Now(), make(chan struct{})
		c.rearm()
	}
	return 0, 0, c.resumed
}

// catchUp resumes the clock, and fires the timers that the pauses have delayed.
func (c *Clock) catchUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runFor(margin, caller)
	now := c.now()
	for t := range c.timers {
		if t.due.Add(t.skipped).Before(time.Now()) {
			t.due = now
		}
	}
	c.rearm()
}

// rearm applies a change of the clock to the timers that have not fired, and forgets the others.
func (c *Clock) rearm() {
	for t := range c.timers {
		if t.parked || t.timer.Stop() {
			t.arm()
		} else {
			delete(c.timers, t)
		}
	}
}
