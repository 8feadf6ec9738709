// SPDX-License-Identifier: Apache-2.0

package doze

import (
	"context"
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
// its methods may be called with any lock held. All methods except Pass accept a nil Clock.
type Clock struct {
	mu       sync.Mutex
	timers   map[*Timer]struct{} // that were started, and may not have fired
	skipped  time.Duration       // by the pauses that have ended
	pausedAt time.Time           // zero while the clock runs
	resumed  chan struct{}       // closed when the pause ends
	runUntil time.Time           // no pause begins before
	holds    int                 // no pause begins while there are any
}

// New returns a clock that runs.
func New() *Clock { return &Clock{timers: map[*Timer]struct{}{}} }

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
func OfNetwork(network any) *Clock { //lint:any a dist.Network or a cluster.Network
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
func (c *Clock) Touch() { c.RunFor(quietTime) }

// Disturb reports a fault or a change of the members. It keeps the clock running until the cluster has settled.
func (c *Clock) Disturb() { c.RunFor(settleTime) }

// RunFor resumes the clock, and keeps it running for at least d.
func (c *Clock) RunFor(d time.Duration) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runFor(d)
}

func (c *Clock) runFor(d time.Duration) {
	now := time.Now()
	if c.paused() {
		c.skipped += now.Sub(c.pausedAt)
		c.pausedAt, d = time.Time{}, max(d, wakeTime)
		close(c.resumed)
		c.rearm()
	}
	if until := now.Add(d); until.After(c.runUntil) {
		c.runUntil = until
	}
}

// Hold resumes the clock, and keeps it running until Release is called.
func (c *Clock) Hold() { c.hold(1) }

// Release undoes one Hold.
func (c *Clock) Release() { c.hold(-1) }

func (c *Clock) hold(n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds += n
	c.runFor(quietTime)
}

// Pass sleeps for d, and pauses the clock meanwhile whenever it can. Shortly before it returns, each Timer fires that
// would have fired without the pauses, so the caller finds the results of recent polls. It needs testing/synctest.
func (c *Clock) Pass(d time.Duration) {
	end := time.Now().Add(d)
	if d > 2*margin {
		c.RunFor(margin)
		c.doze(d - margin)
		c.catchUp()
	} else {
		c.RunFor(d) // another goroutine may be in a long Pass
	}
	<-time.After(time.Until(end))
}

// doze pauses the clock whenever it can, and returns after d.
func (c *Clock) doze(d time.Duration) {
	over, retry := time.NewTimer(d), time.NewTimer(d)
	defer over.Stop()
	defer retry.Stop()
	for {
		wait, resumed := c.tryPause()
		retry.Stop()
		if resumed == nil {
			retry.Reset(wait)
		}
		select {
		case <-over.C:
			return
		case <-retry.C:
		case <-resumed:
		}
	}
}

// tryPause returns a channel that is closed when the pause ends, or else when to try again.
func (c *Clock) tryPause() (wait time.Duration, resumed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait = time.Until(c.runUntil)
	switch {
	case c.paused():
	case wait > 0:
		return wait, nil
	case c.holds > 0:
		return busyPoll, nil
	default:
		c.pausedAt, c.resumed = time.Now(), make(chan struct{})
		c.rearm()
	}
	return 0, c.resumed
}

// catchUp resumes the clock, and fires the timers that the pauses have delayed.
func (c *Clock) catchUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runFor(margin)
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
