// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The tokens follow GOMAXPROCS although none is ever idle, and no task is lost meanwhile.
func TestTokensFollowGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	s := New(0, turn)
	var stop atomic.Bool
	var tasks sync.WaitGroup
	for range 50 {
		tasks.Add(1)
		s.Ready(&newJob(func(c *Coro) bool {
			c.Progress()
			c.Settle()
			if stop.Load() {
				tasks.Done()
				return false
			}
			return true
		}).Task, nil)
	}
	for _, cpus := range []int{8, 1, 3, 2, 9, 4} {
		runtime.GOMAXPROCS(cpus)
		for s.cpus() != cpus {
			<-time.After(tick)
		}
	}
	stop.Store(true)
	tasks.Wait()
	s.Close()
	wantIdle(t, s, 4)
}

func TestFixedTokensIgnoreGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	s := New(3, turn)
	runtime.GOMAXPROCS(5)
	done := make(chan struct{})
	starters["task"](s, NewKey(), func() {
		<-time.After(20 * tick)
		close(done)
	})
	<-done
	s.Close()
	wantIdle(t, s, 3)
}
