// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// This file decides how many turns of one flow may be in progress, if its estimates are right. aging.go adds what
// bounds the cost of a wrong one. Neither reads a clock or shared state.
//
// The monitor passes the state of each turn to observe, and the result to next. The limit is the number of blocked
// turns, which cost nothing, plus an allowance of runnable turns, which depends on the CPU time of a turn. The limit
// rises only as fast as the CPUs could run the additional turns, because a turn that is blocked now may compute later,
// and nothing can stop it then.

const (
	// backlog is the CPU time, for each CPU, that the runnable turns of a flow may need. Everything else in Go's run
	// queue, such as a heartbeat, waits about that long.
	backlog     = 40 * time.Millisecond
	backlogPeak = 4 // times backlog, above which the limit falls at once

	// The cost of a turn is its CPU time. Go preempts a goroutine after maxCost at the latest, so a longer turn delays
	// others no more than that.
	minCost = 25 * time.Microsecond
	maxCost = 20 * time.Millisecond

	// Until turns have been measured, a cost is assumed. It fades as turns finish, and as they stay blocked.
	assumedCost  = 2 * time.Millisecond
	assumedTurns = 16
	assumedTime  = 100 * time.Millisecond

	// The limit rises by this multiple of the turns that the CPUs could have run in the meantime.
	growthFactor = 1.5

	// The limit falls slowly, because turns wake in bunches, and each cut leaves the CPUs idle one wait later.
	shrinkTime = 500 * time.Millisecond

	costMemory = 1024 // turns over which the cost is averaged

	// A turn that is older than residentAge is usually a loop around I/O, such as the reader of a connection. Its
	// wake-ups do not count, because a lower limit would not reduce them.
	residentAge = time.Second

	// maxThreads bounds the turns that occupy a thread while they are blocked. Go ends a program that has 10,000
	// threads.
	maxThreads = 4096
)

// history is what observe remembers about one turn.
type history struct {
	age     time.Duration
	cpu     time.Duration // estimated from samples; stops growing at maxCost
	active  time.Duration // the time for which it has needed a CPU, less the time for which it has been blocked since
	blocked bool          // it is known to have blocked
	awake   bool          // it needed a CPU at the previous observation
	heavy   bool          // it was computing at an observation, and has needed a CPU since the one before that
	overdue bool          // it has been heavy for long: see observation.overdueTime
}

// sample is the current state of a turn, which must not be goid.Unknown.
type sample struct {
	state   goid.State
	begun   bool // it has run and not returned; if it is runnable now, it has been woken
	history *history
}

// guessStates replaces unknown states. It assumes that the program's active goroutines and its threads all belong to
// this flow. That bounds turns that compute or occupy threads, and errs toward a low limit for others.
func guessStates(turns []sample, active, threads, cpus int) {
	guessed := 0
	for i := range turns {
		switch {
		case turns[i].state != goid.Unknown:
			continue
		case guessed < min(active, cpus), guessed < active && turns[i].history.awake:
			turns[i].state = goid.Preempted
		case guessed < active:
			turns[i].state = goid.Runnable
		case guessed < active+threads:
			turns[i].state = goid.OnThread
		default:
			turns[i].state = goid.Blocked
		}
		guessed++
	}
}

// observation describes one flow at one time. Each turn counts in one of Blocked, Runnable, Computing and Overdue.
type observation struct {
	Elapsed time.Duration // since the previous observation
	CPUs    int

	Blocked, Runnable, Computing, Overdue int

	Heavy        int           // turns that are heavy, including those that are overdue
	Threads      int           // of the blocked turns, those that occupy a thread
	Running      int           // turns that had a CPU
	NewlyBlocked int           // turns that were not known to have blocked
	CPU          time.Duration // used since the previous observation

	progress
}

// progress is what the scheduler knows about a flow without samples.
type progress struct {
	Started, Finished int           // turns since the previous observation
	Queued            int           // tasks that wait
	Waited            time.Duration // by the first of them
	Overtakers        int           // heavy turns that have finished while that task has waited
	HeavyTook         time.Duration // for how long the last of them has needed a CPU
}

// observe counts the turns of a flow, and updates their histories.
func observe(turns []sample, p progress, elapsed time.Duration, cpus int) observation {
	o := observation{Elapsed: elapsed, CPUs: cpus, progress: p}
	for _, turn := range turns {
		turn.history.age += elapsed
		if turn.state == goid.Blocked || turn.state == goid.OnThread {
			o.addBlocked(turn)
		} else {
			o.addActive(turn)
		}
		if turn.history.heavy {
			o.Heavy++
		}
	}
	return o
}

func (o *observation) addBlocked(turn sample) {
	h := turn.history
	h.awake = false
	if h.overdue {
		h.active = min(h.active, overdueAfter)
	}
	h.active = max(h.active-o.Elapsed, 0)
	// A wait for the garbage collector looks like any other, so a heavy turn has to stay blocked for a while.
	if h.active == 0 {
		h.heavy, h.overdue = false, false
	}
	if h.overdue {
		o.Overdue++
		return
	}
	o.Blocked++
	if turn.state == goid.OnThread {
		o.Threads++
	}
	o.noteBlocked(h)
}

func (o *observation) noteBlocked(h *history) {
	if !h.blocked {
		h.blocked = true
		o.NewlyBlocked++
	}
}

func (o *observation) addActive(turn sample) {
	h := turn.history
	computing := turn.state != goid.Runnable
	if turn.state == goid.Running {
		o.Running++
	}
	if computing && h.cpu < maxCost {
		used := min(o.Elapsed, maxCost-h.cpu)
		if turn.state == goid.Running {
			// This sample stands for all turns that its CPU has run meanwhile, and for those on the monitor's CPU. It
			// is bounded because the whole program may have been paused.
			used = min(o.Elapsed+o.Elapsed/time.Duration(max(o.CPUs-1, 1)), overdueAfter)
		}
		h.cpu += used
		o.CPU += used
	}
	// On a busy node, a short wait is over before the monitor runs. A turn that has computed may look woken too, as
	// the garbage collector removes the mark of a preemption.
	if !computing && turn.begun && h.cpu == 0 {
		o.noteBlocked(h)
	}
	h.heavy = turn.begun && (h.heavy || computing && h.awake)
	h.overdue = h.heavy && (h.overdue || h.active >= o.overdueTime())
	switch {
	case h.overdue:
		o.Overdue++
	case computing || h.heavy:
		o.Computing++
	case h.blocked && h.age > residentAge && h.active < residentAge:
		o.Blocked++
	default:
		o.Runnable++
	}
	h.awake = true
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

	computed bool    // the flow has computedBit
	running  float64 // the recent part of the CPUs, other than the monitor's, that the flow has used

	// Of the latest turns, at most costMemory: their number, how many of them have blocked, and their CPU time.
	turns, blocking, cpu float64
}

// newLimiter returns the state of a new flow. computed says that its tasks have computed in their previous turns.
func newLimiter(cpus int, computed bool) limiter {
	if computed {
		return limiter{limit: float64(cpus), assumed: maxCost, computed: true}
	}
	return limiter{limit: float64(cpus), assumed: assumedCost}
}

// cost estimates the CPU time of a turn.
func (l limiter) cost() time.Duration {
	return min(max(l.measured(), l.settled, l.assumed, minCost), maxCost)
}

func (l limiter) expensive() bool { return l.cost() >= longTurn }

func (l limiter) measured() time.Duration { return time.Duration(l.cpu / max(l.turns, 1)) }

// learn returns the state with the estimates updated.
func (l limiter) learn(o observation) limiter {
	l.last = o
	l.running += (float64(o.Running)/float64(max(o.CPUs-1, 1)) - l.running) / 16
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

// next returns the state after an observation. The sums of c must include it.
func (l limiter) next(o observation, c crowd) limiter {
	l = l.learn(o)
	free := float64(o.Blocked)
	usual, most := l.allowance(o, c)
	// The turns that the CPUs could have run. A late observation counts for less: it may have waited for the garbage
	// collector, as the turns that look blocked do.
	capacity := float64(o.CPUs) * float64(min(o.Elapsed, backlog)) / float64(l.cost())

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
	if o.Threads > 0 { // each further turn may need a thread too
		l.limit = min(l.limit, free+float64(maxThreads-c.threads))
	}
	l.limit = max(l.limit, float64(o.CPUs))
	return l
}

// allowance returns how many turns of a flow should be runnable, and how many may be. Both are at least o.CPUs.
func (l limiter) allowance(o observation, c crowd) (usual, most int) {
	usual = o.CPUs * int(max(backlog, c.round(o.CPUs))/l.cost())
	most = backlogPeak * usual
	if l.blocking < l.turns/8 {
		// A backlog keeps the CPUs busy while other turns are blocked. Turns that only compute need none.
		most = min(most, o.CPUs+o.Blocked)
	}
	most = max(min(most, maxThreads-c.threads), o.CPUs)
	return min(usual, most), most
}
