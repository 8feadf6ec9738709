// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package sched

import (
	"testing"
	"time"
)

// The monitor stands still within a tick, while a guest ends one turn and begins another that blocks. So it takes the
// token when the guest has heard of one tick only. Nobody finds the guest by its token then: it must be relieved now.
func TestGuestIsRelievedWhenItsTokenIsTaken(t *testing.T) {
	oneToken(t, func(s *Scheduler, another func()) {
		ticked, begun, relieved := make(chan struct{}), make(chan struct{}), make(chan struct{})
		defer at(map[string]func(){
			"sched: tick counted, token not flagged": func() { close(ticked); <-begun },
		})()
		g := s.NewGuest(func() { close(relieved) })
		defer g.Close()
		s.Ready(&newJob(func(*Coro) bool { <-ticked; return false }).Task, g.Coro())
		if !g.Run() {
			t.Fatal("it was relieved after one tick")
		}
		s.Ready(&newJob(func(*Coro) bool {
			another()
			close(begun)
			select {
			case <-relieved:
			case <-time.After(time.Second):
				t.Error("the duty waits for a turn that blocks")
			}
			return false
		}).Task, g.Coro())
		g.Run()
	})
}
