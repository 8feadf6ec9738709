// SPDX-License-Identifier: Apache-2.0

package sched

import "time"

// Pause keeps turns from beginning or resuming for d, as if the machine were suspended. It is for simulations.
func (s *Scheduler) Pause(d time.Duration) { s.pausedUntil.Store(s.Exact() + int64(d)) }

// AwaitResume blocks during a pause. The caller must hold no mutex.
func (s *Scheduler) AwaitResume() {
	if s.pausedUntil.Load() != 0 {
		s.sleepThroughPause()
	}
}

func (s *Scheduler) sleepThroughPause() {
	if left := s.pausedUntil.Load() - s.Exact(); left > 0 {
		<-time.After(time.Duration(left))
	}
}
