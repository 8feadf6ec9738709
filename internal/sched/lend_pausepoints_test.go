// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package sched

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// at calls f when the first goroutine comes to a point.
func at(points map[string]func()) (restore func()) {
	once := map[string]*sync.Once{}
	for name := range points {
		once[name] = &sync.Once{}
	}
	return pausepoint.Control(func(name string) {
		if f := points[name]; f != nil {
			once[name].Do(f)
		}
	})
}

// oneToken is inBubble with a single token, which the monitor takes as soon as another task waits.
func oneToken(t *testing.T, f func(s *Scheduler, another func())) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1, turn)
		f(s, func() { s.Ready(&newJob(func(*Coro) bool { return false }).Task, nil) })
		synchronize(s)
		s.Close()
		if s.live != 0 || s.detachedTurns() != 0 || s.idle.len() != 1 {
			t.Errorf("live is %d, lost %d, idle %d after Close", s.live, s.detachedTurns(), s.idle.len())
		}
	})
}

// staleSample makes the monitor believe that the holder of the first token is in a turn.
func staleSample(s *Scheduler) { s.tokens()[0].holder.Load().g = goid.ID() }

// The monitor takes the token of one who stood still before the turn, just as the turn begins. Nobody finds him by
// his token then, and he must not wait for the turn's end.
func TestTokenTakenAsALentTurnBegins(t *testing.T) {
	oneToken(t, func(s *Scheduler, another func()) {
		stuck, begun, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
		defer at(map[string]func(){
			"sched: goroutine lent, turn not begun":        func() { staleSample(s); another(); <-stuck },
			"sched: turn found stuck, its token not taken": func() { close(stuck); <-begun },
		})()
		j := newJob(func(c *Coro) bool {
			close(begun)
			time.Sleep(time.Second) //lint:sleep a turn that lasts is what is tested, in virtual time
			c.Settle()
			close(done)
			return false
		})
		var a answer
		start := time.Now()
		if !s.Lend(&j.Task, &a, nil) {
			t.Fatal("it did not lend itself")
		}
		if d := time.Since(start); d > 20*tick {
			t.Errorf("it came back after %v", d)
		}
		<-done
	})
}

// The monitor takes the token of a lent turn that has just ended.
func TestTokenTakenAsALentTurnEnds(t *testing.T) {
	for _, plain := range []bool{false, true} {
		oneToken(t, func(s *Scheduler, another func()) {
			defer at(map[string]func(){
				"sched: lent turn over, token not given up": func() { staleSample(s); another(); time.Sleep(30 * tick) }, //lint:sleep it stands still here, in virtual time
			})()
			var a answer
			j := newJob(func(*Coro) bool { a.Store(true); return false })
			SetKey(&j.Task, NewKey())
			if !plain {
				s.Lend(&j.Task, &a, nil)
				return
			}
			p := newPlain(s)
			p.Acquire()
			s.Lend(&j.Task, &a, p)
			if p.tok.Load() != nil {
				t.Error("the token was not taken")
			}
			p.Acquire()
			if p.tok.Load() == nil {
				t.Error("it has no token again")
			}
			p.Release()
		})
	}
}

// A turn ends while the goroutine that is to take its caller's place stands still. It waits, and burns no processor.
func TestLentTurnEndsWhileItsCallerIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		claimed := make(chan struct{})
		defer at(map[string]func(){
			"sched: caller claimed, not replaced": func() { close(claimed); time.Sleep(time.Second) }, //lint:sleep it stands still here, in virtual time
		})()
		var a answer
		j := newJob(func(*Coro) bool { <-claimed; a.Store(true); return false })
		if !s.Lend(&j.Task, &a, nil) || !a.Over() {
			t.Error("the turn was not run")
		}
	})
}
