// SPDX-License-Identifier: Apache-2.0

package sched

import "time"

// A flow is jammed when all its turns are overdue, and no more may make way. Running the rest of a burst of endless
// turns would cost the node its heartbeats. So the tasks that have arrived with the last turn are set aside, and later
// ones get one more turn. If that never returns either, the same happens again.

const (
	burstTime   = 100 * time.Millisecond // within which tasks count as having arrived together
	mostRetries = 8                      // turns that all jammed flows get together
)

// shelf is the state of a flow that is jammed. Scheduler.mu guards it.
type shelf struct {
	tasks   list // older than those in the flow's queue
	overdue int  // the turns of the flow when it last jammed; 0 if it is not jammed
}

// unjamLocked lets later tasks pass those that have jammed f, and ends that when an overdue turn has finished. It adds
// to f.extra.
func (f *flow) unjamLocked(c crowd) {
	o := f.limiter.last
	if o.Overdue < f.shelf.overdue {
		f.unshelveLocked()
	}
	jammed := o.Overdue == len(f.turns) && o.Overdue >= f.limit+f.extra && c.heavy > tolerated(o.CPUs)
	if jammed && f.queue.n > 0 && c.overdue < mostOverdue(o.CPUs)+o.CPUs+mostRetries {
		for f.queue.n > 0 && f.queue.head.readyAt.since(f.lastReadyAt) < burstTime {
			f.shelf.tasks.push(f.queue.pop())
		}
		f.shelf.overdue = o.Overdue
	}
	if f.shelf.overdue > 0 {
		f.extra = max(f.extra, f.shelf.overdue+1-f.limit)
	}
}

func (f *flow) unshelveLocked() {
	f.queue.prepend(&f.shelf.tasks)
	f.shelf = shelf{}
}
