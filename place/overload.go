// SPDX-License-Identifier: Apache-2.0

package place

import "time"

// A process that gets more calls than it can handle must not work through them in order: each call would then start
// just before its deadline, and none would be answered in time. So the process measures its pace while calls wait.
//
//   - A call whose turn comes too late to finish is refused. A burst loses nothing else.
//   - If the mailbox keeps growing beyond what fits into a deadline, the oldest calls are refused until the load falls.
//     The others are then answered after a short wait.

const (
	// minWait is the wait from which a call counts as queued.
	minWait = 10 * time.Millisecond
	// paceWindow is the least time over which one sample of the pace is taken.
	paceWindow = 250 * time.Millisecond
	// shedTime is how long a process keeps its queue short after the last refusal.
	shedTime = 2 * time.Second
)

// backlog decides which queued calls a process refuses. All times are on one monotonic clock.
type backlog struct {
	// The open window: when it began, the calls admitted since, and the length of the queue then.
	since            time.Duration
	admitted, queued int
	// samples has the time per call in the latest windows, the newest first, or 0.
	samples [3]time.Duration
	growing bool // the queue did not shrink in the last window

	shedsUntil time.Duration
}

// pace returns the time per call, or 0 if it is not known. The minimum ignores a stall and a single slow call.
func (b *backlog) pace() time.Duration {
	if b.samples[1] == 0 {
		return 0
	}
	pace := min(b.samples[0], b.samples[1])
	if b.samples[2] != 0 {
		pace = min(pace, b.samples[2])
	}
	return pace
}

// admits reports whether to run a call that has waited, and has the time left until its deadline. queued is the number
// of messages behind it.
func (b *backlog) admits(now, waited, left time.Duration, queued int) bool {
	switch took := now - b.since; {
	case b.admitted == 0 || waited < minWait: // the process may have been idle
		b.since, b.admitted, b.queued = now, 0, queued
	case took >= paceWindow:
		b.samples = [3]time.Duration{took / time.Duration(b.admitted), b.samples[0], b.samples[1]}
		b.growing = queued >= b.queued
		b.since = now
		b.admitted = 0
		b.queued = queued
	}
	pace, timeout := b.pace(), waited+left
	work := pace * time.Duration(queued)
	if b.growing && waited > timeout/5 && work > timeout || now < b.shedsUntil && waited > timeout/20 && work > timeout/8 {
		b.shedsUntil = now + shedTime + pace
		return false
	}
	if waited > left && left < pace+pace/2 {
		return false
	}
	b.admitted++
	return true
}

// overloaded reports whether the process must refuse a call.
func (a *activation) overloaded(now, waited, left time.Duration) bool {
	switch {
	case waited < minWait && (a.backlog == nil || now >= a.backlog.shedsUntil):
		a.backlog = nil
		return false
	case a.backlog == nil:
		a.backlog = &backlog{}
	}
	return !a.backlog.admits(now, waited, left, hooks.Queued(a.self))
}
