// SPDX-License-Identifier: Apache-2.0

package sched

import "time"

// stamp is a time in units of about a millisecond. It wraps around after 52 days.
type stamp uint32

const stampShift = 20

func stampOf(now int64) stamp { return stamp(now >> stampShift) }

// since returns the time from an earlier stamp to s, or 0 if that is later.
func (s stamp) since(earlier stamp) time.Duration {
	return time.Duration(max(int32(s-earlier), 0)) << stampShift
}

// Waits describes the tasks that are ready, and wait for their turns.
type Waits struct {
	Ready   int           // tasks that wait now
	Longest time.Duration // the wait so far of the task that has waited longest, to about a tick
	Task    *Task         // that task; nil if none waits
	Total   time.Duration // the sum of all waits since the scheduler's start, sampled at each tick; it may wrap around
}

// MayRun is [Coro.Runs] for any goroutine. It does not synchronize, so the answer can be out of date.
//
//go:norace
//go:noinline
func (c *Coro) MayRun(t *Task) bool { return c.task == t }

// IsPlain reports whether t is the task of a [Plain]. It is not a method, because owners embed their task.
func IsPlain(t *Task) bool { return t.plain }

// Waits returns the current waits. Its cost does not depend on the number of tasks.
func (s *Scheduler) Waits() Waits {
	var waits Waits
	s.mu.Lock()
	defer s.mu.Unlock()
	now := stampOf(s.Exact())
	add := func(queue *list) {
		if queue.n == 0 {
			return
		}
		waits.Ready += queue.n
		wait := now.since(queue.head.readyAt) // it may have been queued at a token after now was read
		if waits.Task == nil || wait > waits.Longest {
			waits.Longest, waits.Task = wait, queue.head
		}
	}
	add(&s.shared)
	for _, f := range s.flows {
		add(&f.shelf.tasks)
		add(&f.queue)
	}
	for _, k := range s.tokens() {
		k.mu.Lock()
		add(&k.queue)
		k.mu.Unlock()
	}
	waits.Total = s.waited
	return waits
}

// countWaits adds the time since the last tick to the total wait, once for each task that waits.
func (s *Scheduler) countWaits(elapsed time.Duration) {
	ready := 0
	for _, k := range s.tokens() {
		ready += int(k.qlen.Load())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ready += s.shared.n
	for _, f := range s.flows {
		ready += f.shelf.tasks.n + f.queue.n
	}
	s.waited += time.Duration(ready) * elapsed
}
