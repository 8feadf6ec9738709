// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package sched

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pausepoint"
)

// A worker that loses its token between choosing a queue and putting a task there still has somebody come for the
// task, also when the token has been given back by then.
func TestTaskQueuedAfterTheTokenWasTaken(t *testing.T) {
	for point, queue := range map[string]func(s *Scheduler, c *Coro, late, other *Task) (again bool){
		"sched: slot taken, the task that was there in no queue": func(s *Scheduler, c *Coro, late, other *Task) bool {
			s.Ready(late, c)
			s.Ready(other, c) // late has to go from the slot to the queue
			return false
		},
		"sched: queue chosen, task not in it": func(s *Scheduler, c *Coro, late, other *Task) bool {
			s.Ready(other, c)
			s.Ready(&newJob(func(*Coro) bool { return false }).Task, c)
			s.ReadyBehind(late, c)
			return false
		},
		"sched: quantum over, task in no queue": func(s *Scheduler, c *Coro, late, other *Task) bool {
			s.Ready(other, c)
			return true // late is the task itself
		},
	} {
		t.Run(point, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gate := make(chan struct{})
				var passed atomic.Bool
				defer pausepoint.Control(func(name string) {
					if name == point && !passed.Swap(true) {
						<-gate
					}
				})()
				s := newSched(t, 1)
				var ran atomic.Int32
				count := func(*Coro) bool { ran.Add(1); return false }
				late, other := newJob(count), newJob(count)
				begun := false
				s.Ready(&newJob(func(c *Coro) bool {
					if begun {
						return count(c)
					}
					begun = true
					return queue(s, c, &late.Task, &other.Task)
				}).Task, nil)
				<-time.After(time.Second)
				if !passed.Load() || ran.Load() != 1 || s.idle.len() != 1 {
					t.Fatalf("passed %v, %d have run, %d tokens are idle", passed.Load(), ran.Load(), s.idle.len())
				}
				s.tokens()[0].shares.Store(false) // as a worker leaves it that had short tasks only
				close(gate)
				<-time.After(time.Second)
				if ran.Load() != 2 {
					t.Error("the task waits, and nobody comes for it")
				}
			})
		})
	}
}
