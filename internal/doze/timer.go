// SPDX-License-Identifier: Apache-2.0

package doze

import (
	"context"
	"time"
)

// Timer is a time.Timer that does not count the pauses of its Clock. The caller must stop it, also after it has fired.
type Timer struct {
	C     <-chan time.Time // nil for AfterFunc
	timer *time.Timer
	clock *Clock

	// Guarded by clock.mu, and valid while the timer is in clock.timers.
	due      time.Time     // by Clock.Now
	skipped  time.Duration // of the clock when due was set
	deadline time.Time     // by time.Now; zero without one
	parked   bool          // timer is stopped until the clock resumes
}

// never is the duration of a time.Timer that is yet to be set.
const never = 24 * time.Hour

// NewTimer is time.NewTimer.
func (c *Clock) NewTimer(d time.Duration) *Timer {
	if c == nil {
		t := time.NewTimer(d)
		return &Timer{C: t.C, timer: t}
	}
	return c.start(time.NewTimer(never), d)
}

// AfterFunc is time.AfterFunc.
func (c *Clock) AfterFunc(d time.Duration, f func()) *Timer {
	if c == nil {
		return &Timer{timer: time.AfterFunc(d, f)}
	}
	return c.start(time.AfterFunc(never, f), d)
}

func (c *Clock) start(timer *time.Timer, d time.Duration) *Timer {
	t := &Timer{C: timer.C, timer: timer, clock: c}
	t.Reset(d)
	return t
}

// Sleep waits for d on the clock. It returns false if ctx is done first.
func (c *Clock) Sleep(ctx context.Context, d time.Duration) bool {
	t := c.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// Await waits for the next multiple of period on the clock, or for kick. It returns false if ctx is done first.
func (c *Clock) Await(ctx context.Context, period time.Duration, kick <-chan struct{}) bool {
	t := c.NewTimer(c.Align(period))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
	case <-kick:
	}
	return true
}

// Repeat returns a function for Self.Go that calls f every d on the clock.
func (c *Clock) Repeat(d time.Duration, f func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		for c.Sleep(ctx, d) {
			f(ctx)
		}
		return nil
	}
}

// Reset makes the timer fire after d on its clock.
func (t *Timer) Reset(d time.Duration) {
	if t.clock == nil {
		t.timer.Reset(d)
		return
	}
	t.set(d, time.Time{})
}

// ResetDeadline makes the timer fire after d including pauses, or after poll on its clock if that is sooner.
func (t *Timer) ResetDeadline(d, poll time.Duration) {
	if t.clock == nil {
		t.timer.Reset(min(d, poll))
		return
	}
	t.set(poll, time.Now().Add(d))
}

func (t *Timer) set(d time.Duration, deadline time.Time) {
	c := t.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	t.due, t.skipped, t.deadline = c.now().Add(d), c.skippedNow(), deadline
	c.timers[t] = struct{}{}
	t.arm()
}

// arm sets the time.Timer. With clock.mu held.
func (t *Timer) arm() {
	wait := t.due.Sub(t.clock.now())
	stalls := t.clock.paused() && wait > 0
	t.parked = stalls && t.deadline.IsZero()
	switch {
	case t.parked:
		t.timer.Stop()
	case t.deadline.IsZero():
		t.timer.Reset(wait)
	case stalls:
		t.timer.Reset(time.Until(t.deadline))
	default:
		t.timer.Reset(min(wait, time.Until(t.deadline)))
	}
}

// Stop prevents the timer from firing.
func (t *Timer) Stop() {
	if c := t.clock; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.timers, t)
	}
	t.timer.Stop()
}
