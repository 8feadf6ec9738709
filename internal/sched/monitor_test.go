// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"testing"
	"time"
)

// A turn or a Plain that blocks for good, on a channel or a socket, does not keep the monitor ticking.
func TestMonitorSleepsBesideWhatBlocks(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		hold := make(chan struct{})
		s.Ready(&newJob(func(*Coro) bool { <-hold; return false }).Task, nil)
		p := newPlain(s)
		p.Acquire()
		<-time.After(5 * time.Second)
		if !s.asleep.Load() {
			t.Error("the monitor ticks")
		}
		p.Release()
		close(hold)
		<-time.After(time.Second) // the turn ends
	})
}
