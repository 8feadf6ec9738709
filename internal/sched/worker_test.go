// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowParker keeps a worker between two turns until it is closed.
type slowParker chan struct{}

func (p slowParker) CommitPark() bool { <-p; return true }

// A worker that loses its token between two turns is counted again afterwards. Else its flow loses a turn of its limit,
// and Close returns early or never.
func TestTokenTakenBetweenTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, gate := New(1, turn), make(slowParker)
		parks := newJob(func(c *Coro) bool { c.Park(gate); return false })
		s.Ready(&parks.Task, nil)
		var ran atomic.Bool
		s.Ready(&newJob(func(*Coro) bool { return ran.Swap(true) }).Task, nil)
		<-time.After(time.Second)
		if s.rested.count.Load() != 1 || !ran.Load() {
			t.Error("the token was not taken for the task that waits")
		}
		close(gate)
		synctest.Wait()
		s.Ready(&parks.Task, nil)
		s.Close()
		synctest.Wait()
		if s.live != 0 || s.rested.count.Load() != 0 {
			t.Errorf("live is %d and lost %d after Close", s.live, s.rested.count.Load())
		}
	})
}
