// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// This file decides how many turns of one flow may be in progress. It reads no clock and no shared state.
//
// The monitor passes the state of each turn to observe, and the result to limiter.next. The limit is the number of
// blocked turns, which cost nothing, plus an allowance of runnable turns, which depends on the CPU time of a turn. The
// limit falls at once. It rises only as fast as the CPUs could run the additional turns, because a turn that is
// blocked now may compute later, and nothing can stop it then.

const (
	// backlog is the CPU time, for each CPU, that the runnable turns of a flow may need. Everything else in Go's run
	// queue, such as a heartbeat, waits about that long.
	backlog = 40 * time.Millisecond

	// The cost of a turn is its CPU time. Go preempts a goroutine after maxCost at the latest, so a longer turn delays
	// others no more than that.
	minCost     = 25 * time.Microsecond
	cheapCost   = 250 * time.Microsecond
	initialCost = 400 * time.Microsecond // assumed until turns have finished
	maxCost     = 20 * time.Millisecond

	costMemory    = 1024 // turns over which the cost is averaged
	initialWeight = 8    // finished turns after which the assumed cost has halved
	growthFactor  = 2    // above 1, so that the CPUs stay busy if the cost is overestimated
	surgeFactor   = 4    // computing turns for each CPU that prove the cost to be out of date

	// A turn that has computed for firstOverdue no longer counts, so that a handler that never returns cannot stop its
	// flow. The time is multiplied by four for each further set of overdue turns.
	firstOverdue = 100 * time.Millisecond
	maxOverdue   = 10 // sets after which the time stops growing: at 29 hours

	// A turn that is older than residentAge is usually a loop around I/O, such as the reader of a connection. Its
	// wake-ups do not count, because a lower limit would not reduce them.
	residentAge = time.Second

	// maxThreads bounds the turns in system calls. Go ends a program that has 10,000 threads.
	maxThreads = 4096
)

// history is what observe remembers about one turn.
type history struct {
	age     time.Duration
	cpu     time.Duration // estimated from samples, up to maxCost
	active  time.Duration // since the turn was last seen blocked
	blocked bool          // it has been seen blocked
	overdue bool          // false while it is blocked
}

// sample is the current state of a turn, which must not be goid.Unknown.
type sample struct {
	state   goid.State
	history *history
}

// guessStates replaces unknown states, in a build that cannot read them. It assumes that the program's active
// goroutines all belong to this flow. That bounds turns that compute as usual, and errs toward a low limit for others.
func guessStates(turns []sample, active, cpus int) {
	for i := range turns {
		switch {
		case turns[i].state != goid.Unknown:
		case i < min(active, cpus):
			turns[i].state = goid.Computing
		case i < active:
			turns[i].state = goid.Runnable
		default:
			turns[i].state = goid.Blocked
		}
	}
}

// observation describes one flow at one time. Each turn counts in one of Blocked, Runnable, Computing and Overdue.
type observation struct {
	Elapsed time.Duration // since the previous observation
	CPUs    int           // that the flow may keep busy, at least 1: see fairShare
	Threads int           // turns of all flows that are in system calls

	Blocked, Runnable, Computing, Overdue int

	Syscalls     int           // of the blocked turns
	NewlyBlocked int           // turns that are seen blocked for the first time
	CPU          time.Duration // used since the previous observation
	Started      int           // likewise
	Finished     int           // likewise
}

// observe counts the turns of a flow, and updates their histories.
func observe(turns []sample, elapsed time.Duration, cpus int) observation {
	o := observation{Elapsed: elapsed, CPUs: cpus}
	for _, turn := range turns {
		if turn.history.overdue {
			o.Overdue++
		}
	}
	for _, turn := range turns {
		turn.history.age += elapsed
		if turn.state == goid.Blocked || turn.state == goid.InSyscall {
			o.addBlocked(turn)
		} else {
			o.addActive(turn)
		}
	}
	return o
}

func (o *observation) addBlocked(turn sample) {
	h := turn.history
	o.Blocked++
	if turn.state == goid.InSyscall {
		o.Syscalls++
	}
	if !h.blocked {
		o.NewlyBlocked++
	}
	if h.overdue {
		o.Overdue--
	}
	h.blocked = true
	h.overdue = false
	h.active = 0
}

func (o *observation) addActive(turn sample) {
	h := turn.history
	if turn.state == goid.Computing {
		used := min(o.Elapsed, maxCost-h.cpu)
		h.cpu += used
		o.CPU += used
	}
	sets := min(o.Overdue/o.CPUs, maxOverdue)
	switch {
	case h.overdue:
	case turn.state == goid.Computing && h.active >= firstOverdue<<(2*sets):
		h.overdue = true
		o.Overdue++
	case turn.state == goid.Computing:
		o.Computing++
	case h.blocked && h.age > residentAge:
		o.Blocked++
	default:
		o.Runnable++
	}
	h.active += o.Elapsed
}

// limiter is the state of the decision for one flow.
type limiter struct {
	limit    float64       // turns that may be in progress; the fraction accumulates slow growth
	assumed  time.Duration // the cost before any turn has finished
	cpu      time.Duration // of the latest turns
	turns    int           // that used cpu, at most costMemory
	finished int           // ever
}

// newLimiter returns the state of a new flow. computed says that its tasks have computed in their previous turns.
func newLimiter(cpus int, computed bool) limiter {
	if computed {
		return limiter{limit: float64(cpus), assumed: maxCost}
	}
	return limiter{limit: float64(cpus), assumed: initialCost}
}

// cost estimates the CPU time of a turn.
func (l limiter) cost() time.Duration {
	measured := l.cpu / time.Duration(max(l.turns, 1))
	assumed := l.assumed * initialWeight / time.Duration(initialWeight+l.finished)
	return min(max(measured, assumed, minCost), maxCost)
}

// next returns the state after an observation.
func (l limiter) next(o observation) limiter {
	l.cpu += o.CPU
	l.turns += o.Started
	l.finished += o.Finished
	if l.turns > costMemory {
		l.cpu = l.cpu * costMemory / time.Duration(l.turns)
		l.turns = costMemory
	}
	cost := l.cost()
	grown := l.limit + growthFactor*float64(o.CPUs)*float64(o.Elapsed)/float64(cost)
	allowed := o.Blocked + o.Overdue + allowance(o, cost)
	l.limit = max(min(grown, float64(allowed)), float64(o.CPUs))
	return l
}

// allowance returns how many turns of a flow may be runnable.
func allowance(o observation, cost time.Duration) int {
	if o.Computing >= surgeFactor*(o.CPUs+1) {
		return o.CPUs
	}
	turns := o.CPUs * int(backlog/cost)
	if cost > cheapCost {
		// A backlog keeps the CPUs busy while other turns are blocked. Turns that only compute need none.
		turns = min(turns, o.CPUs+o.Blocked)
	}
	return max(min(turns, maxThreads-o.Threads), o.CPUs)
}

// fairShare returns how many of the CPUs a flow may keep busy, if rivals other flows have that many expensive turns
// that are runnable. Every flow gets at least one CPU, so none can stop another.
func fairShare(cpus, rivals, rivalTurns int) int {
	equal := (cpus + rivals) / (rivals + 1)
	return max(equal, cpus-rivalTurns)
}
