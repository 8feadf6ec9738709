// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"github.com/banyan-go/banyan/internal/test/needs"
	"runtime"
	"sync/atomic"
	"testing"
)

// teach lets a task have one short turn, so that it is known to be quick.
func teach(s *Scheduler, j *job) {
	run, done := j.run, make(chan struct{})
	j.run = func(c *Coro) bool { c.Settle(); close(done); return false }
	s.Ready(&j.Task, nil)
	<-done
	synchronize(s)
	j.run = run
}

// Handlers that never return hold every token; a task that was quick before still gets its turns.
func TestQuickTasksRunBesideEndlessTurns(t *testing.T) {
	needs.Time(t)
	const tokens = 2
	s := newSched(t, tokens)
	var turns atomic.Int32
	over := make(chan struct{})
	var q *job
	q = newJob(func(c *Coro) bool {
		c.Settle()
		if turns.Add(1) == 100 {
			close(over)
		}
		return false
	})
	teach(s, q)
	var stop atomic.Bool
	started := make(chan struct{}, 8*tokens)
	for range 8 * tokens {
		s.Ready(&newJob(func(*Coro) bool {
			started <- struct{}{}
			for !stop.Load() {
			}
			return false
		}).Task, nil)
	}
	for range tokens {
		<-started
	}
	for i := int32(1); i <= 100; i++ {
		s.Ready(&q.Task, nil)
		for turns.Load() < i {
			runtime.Gosched()
		}
	}
	<-over
	stop.Store(true)
}
