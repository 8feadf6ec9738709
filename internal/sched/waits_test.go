// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"testing"
	"testing/synctest"
	"time"
)

// stalled returns a scheduler that runs nothing, with one token and one flow.
func stalled() *Scheduler {
	s := &Scheduler{start: time.Now(), flows: []*flow{{}}}
	s.idle.all.Store(&[]*token{{}})
	return s
}

func TestWaitsCoverAllQueues(t *testing.T) {
	for oldest := range 3 {
		synctest.Test(t, func(t *testing.T) {
			s := stalled()
			if waits := s.Waits(); waits != (Waits{}) {
				t.Errorf("an idle scheduler has %+v", waits)
			}
			queues := []func(*Task){s.shared.push, s.flows[0].queue.push, s.tokens()[0].push}
			tasks := make([]Task, 6)
			for i := range tasks {
				tasks[i].readyAt = stampOf(s.Exact())
				queues[(oldest+i)%len(queues)](&tasks[i])
				<-time.After(time.Second)
			}
			s.countWaits(time.Second)
			waits := s.Waits()
			waits.Longest = waits.Longest.Round(10 * time.Millisecond)
			want := Waits{Ready: 6, Longest: 6 * time.Second, Task: &tasks[0], Total: 6 * time.Second}
			if waits != want {
				t.Errorf("with the oldest task in queue %d: %+v, want %+v", oldest, waits, want)
			}
		})
	}
}

func TestWaitAcrossStampOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := stalled()
		<-time.After(1<<(32+stampShift) - time.Second)
		s.shared.push(&Task{readyAt: stampOf(s.Exact())})
		<-time.After(2 * time.Second)
		if got := s.Waits().Longest.Round(10 * time.Millisecond); got != 2*time.Second {
			t.Errorf("the wait is %v, want 2s", got)
		}
	})
}
