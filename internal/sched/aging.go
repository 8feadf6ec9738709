// SPDX-License-Identifier: Apache-2.0

package sched

import "time"

// The limit of a flow (limit.go) rests on estimates, and a cheap turn may be queued behind turns that belie them. So a
// flow gets extra turns beyond its limit, by two rules:
//
//  1. Until the node is known to be crowded with heavy turns, a flow whose tasks wait is as free as goroutines are.
//     The flows share the turns that are left until then. That slows down the whole node. So a task whose last turn
//     was heavy first waits as long as it would in Go's run queue, which often is long enough for the limit.
//  2. On a crowded node, only overdue turns make way for others. So the wait grows linearly with the turns ahead that
//     never return, until there are so many that more would cost the node its heartbeats.
//
// Neither rule asks why a turn lasts.

const (
	// timeSlice is how long Go lets a goroutine run while others wait.
	timeSlice = 10 * time.Millisecond

	overdueAfter = 500 * time.Millisecond

	// leastShare leaves a flow some turns when heavy ones have taken nearly all: each waits long for a CPU then.
	leastShare = 8
)

// tolerated returns the number of heavy turns up to which a node is not crowded. It is 64, plus a margin for cheap
// turns that look heavy because Go has preempted them.
func tolerated(cpus int) int { return 64 + 4*cpus }

// mostOverdue returns the number of overdue turns that may make way. On a busy node Go preempts every 20 ms, so 36 for
// each CPU delay the reader of a connection by 0.7 s. A probe of package cluster has three such delays and 2.4 s.
func mostOverdue(cpus int) int { return max(tolerated(cpus), 36*cpus) }

// overdueTime returns how long a turn must compute to be overdue. While heavy turns finish, the queue moves without
// more of them.
func (o observation) overdueTime() time.Duration { return max(overdueAfter, 2*o.HeavyTook) }

// aged reports whether a task of the flow has waited for longer than a goroutine waits behind one other.
func (o observation) aged() bool { return o.Waited >= timeSlice }

// stretched reports whether the flow has heavy turns, or more that need a CPU than there are CPUs.
func (o observation) stretched() bool { return o.Heavy > 0 || o.Runnable+o.Computing > o.CPUs }

// crowd holds sums over the last observations of all flows.
type crowd struct {
	// heavy is a lower bound of the heavy turns that compete. A flow's turns start in order, so those that have
	// finished while its first task has waited were all ahead of that task, together with those that still run.
	heavy   int
	overdue int
	threads int

	agedFlows, stretchedFlows int // a flow that is both counts only as aged
}

// add adds an observation to the sums, or removes it if sign is -1.
func (c *crowd) add(o observation, sign int) {
	c.heavy += sign * (o.Heavy + o.Overtakers)
	c.overdue += sign * o.Overdue
	c.threads += sign * o.Threads
	switch {
	case o.aged():
		c.agedFlows += sign
	case o.stretched():
		c.stretchedFlows += sign
	}
}

// round returns how long the heavy turns of a node that is not crowded make a woken turn wait for a CPU. A flow of
// cheap turns has that much more of them runnable, without being at fault.
func (c crowd) round(cpus int) time.Duration {
	if c.heavy > tolerated(cpus) {
		return 0
	}
	return time.Duration(c.heavy) * timeSlice / time.Duration(cpus)
}

// decide returns the state of a flow after an observation, and updates the sums.
func (c *crowd) decide(l limiter, o observation) limiter {
	c.add(l.last, -1)
	c.add(o, +1)
	return l.next(o, *c)
}

// extra returns the turns that a flow may have beyond its limit. The sums must include its last observation.
func (c crowd) extra(l limiter) int {
	o := l.last
	left := tolerated(o.CPUs) - c.heavy
	switch {
	case left < 0:
		// A few always make way, or one flow could leave all others to be stopped by their first endless turns.
		others := c.overdue - o.Overdue
		return min(o.Overdue, max(mostOverdue(o.CPUs)-others, 2*o.CPUs))
	case !o.aged() && l.computed:
		return 0
	case o.aged():
		// The shares overlap, because most flows need little of theirs.
		share := max(min(2*left/c.agedFlows, left), leastShare)
		if l.computed {
			return min(o.Heavy+share, l.dueTurns())
		}
		return o.Heavy + share
	case o.stretched(): // its next task must not wait for the monitor, which its turns may delay
		return o.Heavy + left/(c.agedFlows+c.stretchedFlows)
	}
	return 0
}

// dueTurns returns the extra turns with which those tasks can start that would have had a time slice by now, in Go's
// run queue behind the turns that have overtaken them.
func (l limiter) dueTurns() int {
	o := l.last
	active := o.Runnable + o.Computing + o.Overdue
	var ahead time.Duration
	if l.running > 0.75 { // otherwise the overtakers may only have seemed to compute
		cost := l.cost() * 5 / 4 // so that an error of the samples starts none
		ahead = time.Duration(o.Overtakers) * cost / time.Duration(o.CPUs)
	}
	if o.Waited <= ahead+timeSlice {
		return 0
	}
	due := 1 + int(time.Duration(o.Queued)*(o.Waited-ahead)/o.Waited) // if they have arrived evenly
	return max(o.Blocked+active+due-int(l.limit), 0)
}

// wasHeavy judges a turn that has finished by what the monitor has seen it do. Samples miss most turns of a few
// milliseconds, but show whether their flow is expensive.
func wasHeavy(took time.Duration, computed, blocked, expensive bool) bool {
	if took <= longTurn {
		return false
	}
	return computed || expensive && !blocked
}

// heavyEnds remembers the latest heavy turns of a flow that have finished.
type heavyEnds struct {
	times  []stamp       // oldest first
	active time.Duration // of the last one: see history
}

// add notes the end of a turn. It keeps just enough of them to show that the node is crowded.
func (e *heavyEnds) add(now stamp, active time.Duration, cpus int) {
	e.times = append(e.times[max(len(e.times)-tolerated(cpus), 0):], now)
	e.active = active
}

// after returns the number of turns that have finished after a time, and for how long the last has needed a CPU. It
// forgets the others.
func (e *heavyEnds) after(at stamp) (turns int, active time.Duration) {
	for len(e.times) > 0 && e.times[0].since(at) == 0 {
		e.times = e.times[1:]
	}
	if len(e.times) == 0 {
		return 0, 0
	}
	return len(e.times), e.active
}
