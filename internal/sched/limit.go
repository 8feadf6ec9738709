// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// This file decides how many turns of one flow may be in progress. It reads no clock and no shared state.
//
// The monitor passes the state of each turn to observe, and the result to shares.decide. The limit is the number of
// blocked turns, which cost nothing, plus an allowance of runnable turns, which depends on the CPU time of a turn. The
// limit rises only as fast as the CPUs could run the additional turns, because a turn that is blocked now may compute
// later, and nothing can stop it then.

const (
	// backlog is the CPU time, for each CPU, that the runnable turns of a flow may need. Everything else in Go's run
	// queue, such as a heartbeat, waits about that long.
	backlog     = 40 * time.Millisecond
	backlogPeak = 4 // times backlog, above which the limit falls at once

	// The cost of a turn is its CPU time. Go preempts a goroutine after maxCost at the latest, so a longer turn delays
	// others no more than that.
	minCost = 25 * time.Microsecond
	maxCost = 20 * time.Millisecond

	// maxSample bounds the CPU time that one sample stands for. The whole program may have been paused.
	maxSample = 500 * time.Millisecond

	// Until turns have been measured, a cost is assumed. It fades as turns finish, and as they stay blocked.
	assumedCost  = 2 * time.Millisecond
	assumedTurns = 16
	assumedTime  = 100 * time.Millisecond

	// The limit rises by this multiple of the turns that the CPUs could have run in the meantime.
	growthFactor = 1.5

	// The limit falls slowly, because turns wake in bunches, and each cut leaves the CPUs idle one wait later.
	shrinkTime = 500 * time.Millisecond

	costMemory = 1024 // turns over which the cost is averaged

	// A turn that has computed for firstOverdue no longer counts, so that a handler that never returns cannot stop its
	// flow. For each further set of overdue turns, the time doubles if most turns are cheap. Otherwise another turn is
	// unlikely to help, and the time is multiplied by eight.
	firstOverdue = 100 * time.Millisecond
	maxOverdue   = 10 // sets after which the time stops growing

	// A turn that is older than residentAge is usually a loop around I/O, such as the reader of a connection. Its
	// wake-ups do not count, because a lower limit would not reduce them.
	residentAge = time.Second

	// maxThreads bounds the turns in system calls. Go ends a program that has 10,000 threads.
	maxThreads = 4096
)

// history is what observe remembers about one turn.
type history struct {
	age     time.Duration
	cpu     time.Duration // estimated from samples; stops growing at maxCost
	active  time.Duration // since the turn was last seen blocked
	blocked bool          // it is known to have blocked
	overdue bool          // false while it is blocked
}

// sample is the current state of a turn, which must not be goid.Unknown.
type sample struct {
	state   goid.State
	begun   bool // it has run; if it is runnable now, it has been woken
	history *history
}

// guessStates replaces unknown states, in a build that cannot read them. It assumes that the program's active
// goroutines all belong to this flow. That bounds turns that compute as usual, and errs toward a low limit for others.
func guessStates(turns []sample, active, cpus int) {
	for i := range turns {
		switch {
		case turns[i].state != goid.Unknown:
		case i < min(active, cpus):
			turns[i].state = goid.Preempted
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
	CPUs    int           // that the flow may keep busy, at least 1: see shares.of
	Threads int           // turns of all flows that are in system calls

	Blocked, Runnable, Computing, Overdue int

	Lasting      int           // of the computing turns, those that were also active at the previous observation
	Syscalls     int           // of the blocked turns
	NewlyBlocked int           // turns that were not known to have blocked
	CPU          time.Duration // used since the previous observation
	Started      int           // likewise
	Finished     int           // likewise
}

// observe counts the turns of a flow, and updates their histories.
func (l limiter) observe(turns []sample, elapsed time.Duration, cpus int) observation {
	doublings := 3
	if l.cost() < longTurn {
		doublings = 1
	}
	o := observation{Elapsed: elapsed, CPUs: cpus}
	for _, turn := range turns {
		if turn.history.overdue {
			o.Overdue++
		}
	}
	for _, turn := range turns {
		turn.history.age += elapsed
		switch {
		case turn.state == goid.Blocked, turn.state == goid.InSyscall:
			o.addBlocked(turn)
		case turn.state == goid.Contended && turn.history.cpu == 0: // or else it probably waits for the collector
			o.Blocked++
		default:
			o.addActive(turn, doublings)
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
	o.noteBlocked(h)
	if h.overdue {
		o.Overdue--
	}
	h.overdue = false
	h.active = 0
}

func (o *observation) noteBlocked(h *history) {
	if !h.blocked {
		h.blocked = true
		o.NewlyBlocked++
	}
}

func (o *observation) addActive(turn sample, doublings int) {
	h := turn.history
	computing := turn.state != goid.Runnable
	if computing && h.cpu < maxCost {
		used := min(o.Elapsed, maxCost-h.cpu)
		if turn.state == goid.Running {
			// This sample stands for all turns that its CPU has run meanwhile, and for those on the monitor's CPU.
			used = min(o.Elapsed+o.Elapsed/time.Duration(max(o.CPUs-1, 1)), maxSample)
		}
		h.cpu += used
		o.CPU += used
	}
	// On a busy node, a short wait is over before the monitor runs. A turn that has computed may look woken too, as
	// the garbage collector removes the mark of a preemption.
	if !computing && turn.begun && h.cpu == 0 {
		o.noteBlocked(h)
	}
	sets := min(o.Overdue/o.CPUs, maxOverdue)
	switch {
	case h.overdue:
	case computing && h.active >= firstOverdue<<(doublings*sets):
		h.overdue = true
		o.Overdue++
	case computing:
		o.Computing++
		if h.active > 0 {
			o.Lasting++
		}
	case h.blocked && h.age > residentAge && h.active < residentAge:
		o.Blocked++
	default:
		o.Runnable++
	}
	h.active += o.Elapsed
}

// waiters returns by how many the turns that have just blocked outnumber those that need a CPU. Turns that contend for
// a lock block too, but detaching them only adds to the contention.
func (o observation) waiters() int {
	return max(min(o.NewlyBlocked, o.Blocked)-o.Runnable-o.Computing, 0)
}

// limiter is the state of the decision for one flow.
type limiter struct {
	limit   float64       // turns that may be in progress; the fraction accumulates slow changes
	assumed time.Duration // the cost of a new flow
	settled time.Duration // the measured cost when a turn last finished: turns that are still blocked must not lower it
	last    observation

	// Of the latest turns, at most costMemory: their number, how many of them have blocked, and their CPU time.
	turns, blocking, cpu float64
}

// newLimiter returns the state of a new flow. computed says that its tasks have computed in their previous turns.
func newLimiter(cpus int, computed bool) limiter {
	if computed {
		return limiter{limit: float64(cpus), assumed: maxCost}
	}
	return limiter{limit: float64(cpus), assumed: assumedCost}
}

// cost estimates the CPU time of a turn.
func (l limiter) cost() time.Duration {
	return min(max(l.measured(), l.settled, l.assumed, minCost), maxCost)
}

func (l limiter) measured() time.Duration { return time.Duration(l.cpu / max(l.turns, 1)) }

// learn returns the state with the estimates updated.
func (l limiter) learn(o observation) limiter {
	l.last = o
	l.turns += float64(o.Started)
	l.blocking += float64(o.NewlyBlocked)
	l.cpu += float64(o.CPU)
	if l.turns > costMemory {
		kept := costMemory / l.turns
		l.turns *= kept
		l.blocking *= kept
		l.cpu *= kept
	}
	if o.Finished > 0 {
		l.settled = l.measured()
	}
	l.assumed = l.assumed * assumedTurns / time.Duration(assumedTurns+o.Finished)
	if o.Blocked > 0 {
		l.assumed = l.assumed * assumedTime / (assumedTime + o.Elapsed)
	}
	return l
}

// next returns the state after an observation.
func (l limiter) next(o observation) limiter {
	l = l.learn(o)
	free := float64(o.Blocked + o.Overdue)
	usual, most := l.allowance(o)
	capacity := float64(o.CPUs) * float64(o.Elapsed) / float64(l.cost()) // turns that the CPUs could have run

	target := free + float64(usual)
	if l.limit < target {
		// The cost may be a guess. So the growth also depends on the turns that have shown that they do not compute.
		harmless := o.Blocked + o.NewlyBlocked + o.Finished
		growth := min(capacity*growthFactor, float64(o.CPUs+2*harmless))
		l.limit = min(l.limit+growth, target)
	} else {
		l.limit -= (l.limit - target) * float64(o.Elapsed) / float64(o.Elapsed+shrinkTime)
	}
	l.limit = min(l.limit, free+float64(most))
	if o.Syscalls > 0 { // each further turn may need a thread too
		l.limit = min(l.limit, free+float64(maxThreads-o.Threads))
	}
	l.limit = max(l.limit, float64(o.CPUs))
	return l
}

// allowance returns how many turns of a flow should be runnable, and how many may be. Both are at least o.CPUs.
func (l limiter) allowance(o observation) (usual, most int) {
	usual = o.CPUs * int(backlog/l.cost())
	most = backlogPeak * usual
	if l.blocking < l.turns/8 {
		// A backlog keeps the CPUs busy while other turns are blocked. Turns that only compute need none.
		most = min(most, o.CPUs+o.Blocked)
	}
	most = max(min(most, maxThreads-o.Threads), o.CPUs)
	return min(usual, most), most
}

// rivalTurns returns the runnable turns with which the flow competes for CPUs. Cheap turns are negligible.
func (l limiter) rivalTurns() int {
	if l.cost() < longTurn {
		return 0
	}
	return l.last.Runnable + l.last.Computing
}

// shares divides the CPUs and threads among the flows. It holds sums over the last observations of all flows.
type shares struct {
	cpus       int
	rivals     int // flows that have rival turns
	rivalTurns int
	threads    int
}

// add returns the sums with a flow added, or removed if sign is -1.
func (s shares) add(l limiter, sign int) shares {
	s.rivals += sign * min(l.rivalTurns(), 1)
	s.rivalTurns += sign * l.rivalTurns()
	s.threads += sign * l.last.Syscalls
	return s
}

// of returns how many CPUs a flow may keep busy: an equal share, or what the others leave. That is at least one, so no
// flow can stop another.
func (s shares) of(l limiter) int {
	others := s.add(l, -1)
	equal := (s.cpus + others.rivals) / (others.rivals + 1)
	return max(equal, s.cpus-others.rivalTurns)
}

// decide returns the state of a flow after an observation, and updates the sums.
func (s *shares) decide(l limiter, o observation) limiter {
	others := s.add(l, -1)
	o.Threads = others.threads + o.Syscalls
	l = l.next(o)
	*s = others.add(l, +1)
	return l
}
