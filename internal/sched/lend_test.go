// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// answer is a wait that ends when a turn says so.
type answer struct{ atomic.Bool }

func (a *answer) Over() bool { return a.Load() }

// inBubble runs f in virtual time, where the monitor's ticks come only when all are at rest, and looks at the
// accounts afterwards.
func inBubble(t *testing.T, f func(t *testing.T, s *Scheduler)) {
	if !goid.Tested {
		t.Skip("goroutines lend themselves only where they can be told apart")
	}
	synctest.Test(t, func(t *testing.T) {
		s := New(2, turn)
		f(t, s)
		synchronize(s)
		synctest.Wait() // Close does not wait for old detached turns
		s.Close()
		if s.live != 0 || s.detachedTurns() != 0 || s.idle.len() != 2 {
			t.Errorf("live is %d, lost %d, idle %d after Close", s.live, s.detachedTurns(), s.idle.len())
		}
	})
}

// A task has had its turn when Lend returns, with what it woke and waited for. What it woke after the answer is the
// workers'.
func TestLendRunsTheTurn(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		for range 100 {
			var a answer
			var first *job
			order := ""
			later := make(chan struct{})
			last := newJob(func(*Coro) bool { close(later); return false })
			second := newJob(func(c *Coro) bool { order += "2"; s.Ready(&first.Task, c); return false })
			first = newJob(func(c *Coro) bool {
				order += "1"
				s.Ready(&second.Task, c)
				c.Park(parked{})
				order += "3"
				a.Store(true)
				s.Ready(&last.Task, c)
				return false
			})
			if !s.Lend(&first.Task, &a, nil) || order != "123" {
				t.Fatal(order)
			}
			<-later
		}
	})
}

// parked is a wait that somebody ends.
type parked struct{}

func (parked) CommitPark() bool { return true }

// A Plain gives the turn its own token, and has it again afterwards.
func TestPlainLends(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		p := newPlain(s)
		p.Acquire()
		k := p.tok.Load()
		for range 100 {
			var a answer
			if !s.Lend(&newJob(func(c *Coro) bool { a.Store(c.w.tok.Load() == k); return false }).Task, &a, p) || !a.Over() || p.tok.Load() != k {
				t.Fatal("the turn had another token, or the Plain has")
			}
		}
		p.Release()
	})
}

// Who has lent himself to a turn that blocks goes on after two ticks, or when he is called back. The turn goes on
// too.
func TestLendIsNotForLong(t *testing.T) {
	for name, c := range map[string]struct {
		after   time.Duration
		atLeast time.Duration
	}{"ticks": {time.Hour, 0}, "recall": {100 * time.Microsecond, 100 * time.Microsecond}} {
		for _, plain := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				inBubble(t, func(t *testing.T, s *Scheduler) {
					var a answer
					done := make(chan struct{})
					j := newJob(func(c *Coro) bool {
						time.Sleep(time.Second) //lint:sleep a turn that lasts, in virtual time
						c.Settle()
						close(done)
						return false
					})
					recall := time.AfterFunc(c.after, s.Recall)
					defer recall.Stop()
					p := newPlain(s)
					start := time.Now()
					if plain {
						p.Acquire()
						s.Lend(&j.Task, &a, p)
						p.Release()
						p.Acquire()
						defer p.Release()
					} else {
						s.Lend(&j.Task, &a, nil)
					}
					if d := time.Since(start); d > 2*tick || d < c.atLeast {
						t.Errorf("it came back after %v", d)
					}
					<-done
				})
			})
		}
	}
}

// A turn that waits after its caller has gone, and then ends its goroutine, is a worker's.
func TestLentTurnGoesOn(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		for range 3 {
			var a answer
			asked, done := make(chan struct{}), make(chan struct{})
			j := newJob(func(c *Coro) bool {
				time.Sleep(5 * tick) //lint:sleep as above
				c.Park(&gate{true, asked})
				time.Sleep(5 * tick) //lint:sleep as above
				close(done)
				runtime.Goexit()
				return false
			})
			SetKey(&j.Task, NewKey()) // the flow of the last round is slow
			s.Lend(&j.Task, &a, nil)
			<-asked
			synctest.Wait()
			s.Ready(&j.Task, nil)
			<-done
		}
	})
}

// runtime.Goexit in a turn does not end the goroutine that waits for it.
func TestGoexitSparesTheCaller(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		returned := make(chan bool, 1)
		go func() {
			defer close(returned)
			var a answer
			s.Lend(&newJob(func(*Coro) bool { runtime.Goexit(); return false }).Task, &a, nil)
			returned <- true
		}()
		if !<-returned {
			t.Error("the caller's goroutine has ended")
		}
	})
}

// A goroutine that is locked to its thread cannot run coroutines; tasks whose turns run long are the workers', and
// so is all when others wait for a token.
func TestLendRefuses(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		var a answer
		j := newJob(func(*Coro) bool { t.Error("it ran"); return false })
		runtime.LockOSThread()
		locked := s.Lend(&j.Task, &a, nil)
		runtime.UnlockOSThread()
		makeSlow(s, &j.Task)
		if locked || s.Lend(&j.Task, &a, nil) {
			t.Error("it lent itself")
		}
	})
}

// Many short turns on a machine whose processors are taken now and then: whoever is replaced just as the turn ends
// must not be lost.
func TestLendIsReplacedAtAnyMoment(t *testing.T) {
	s := newSched(t, 2)
	stop := make(chan struct{})
	recalls := make(chan struct{})
	go func() {
		defer close(recalls)
		for {
			select {
			case <-stop:
				return
			default:
				s.Recall()
				runtime.Gosched()
			}
		}
	}()
	var a answer
	turns := 0
	for i := range 20_000 {
		a.Store(false)
		j := newJob(func(c *Coro) bool {
			turns++
			if i%8 == 0 {
				runtime.Gosched()
			}
			c.Settle()
			a.Store(true)
			return false
		})
		if !s.Lend(&j.Task, &a, nil) {
			s.Ready(&j.Task, nil)
		}
		for !a.Over() {
			runtime.Gosched()
		}
	}
	close(stop)
	<-recalls
	if turns != 20_000 {
		t.Errorf("%d turns", turns)
	}
}

// Who has his answer does not wait until all that others have sent is handled.
func TestLenderDoesNotServeOthersForLong(t *testing.T) {
	lend := func(s *Scheduler, t *Task, a *answer) { s.Lend(t, a, nil) }
	lenderServesOthers(t, false, lend)
	lenderServesOthers(t, true, lend) // its first message is not timed
	lenderServesOthers(t, true, func(s *Scheduler, t *Task, a *answer) {
		older, p := &Scheduler{}, newPlain(s) // the task's node has another clock
		older.now.Store(int64(time.Hour))
		p.Acquire()
		older.Lend(t, a, p)
		p.Release()
	})
}

func lenderServesOthers(t *testing.T, brief bool, lend func(*Scheduler, *Task, *answer)) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		const each = 20 * time.Microsecond
		var a answer
		left, done := 40, make(chan struct{})
		j := newJob(func(c *Coro) bool {
			for left > 0 {
				time.Sleep(each) //lint:sleep a turn that lasts is what is tested, in virtual time
				left--
				a.Store(true)
				if c.Progress() {
					c.Settle()
					return true
				}
			}
			close(done)
			return false
		})
		j.brief = brief
		time.Sleep(tick) //lint:sleep the clock leaves 0, in virtual time
		start := time.Now()
		lend(s, &j.Task, &a)
		if d := time.Since(start); d > overstay+3*each {
			t.Errorf("it came back after %v", d)
		}
		<-done
		if s.slowFlow(&j.Task) != nil {
			t.Error("turns that were broken off count as long")
		}
	})
}

// A Plain whose token the monitor takes during a lent turn gets another token, because its own flow is not slow.
func TestPlainRegainsALostToken(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		p := newPlain(s)
		p.Acquire()
		var a answer
		callee := newJob(func(c *Coro) bool { s.take(c.w.tok.Load(), &c.w.runner, turnLasts); return false })
		SetKey(&callee.Task, NewKey())
		if !s.Lend(&callee.Task, &a, p) || p.holding {
			t.Error("the token was not taken")
		}
		p.Acquire()
		if p.tok.Load() == nil {
			t.Error("it has none")
		}
		p.Release()
	})
}

// Many calls in a row are not one long turn.
func TestCallsOfAPlainAreNotOneLongTurn(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Scheduler) {
		p := newPlain(s)
		p.Acquire()
		p.since = 1 // as if it had waited for the token
		for range 10 {
			var a answer
			s.Lend(&newJob(func(*Coro) bool { time.Sleep(tick / 2); a.Store(true); return false }).Task, &a, p) //lint:sleep a turn that lasts is what is tested, in virtual time
		}
		p.tok.Load().flagged.Store(true) // a tick
		p.Release()
		if !p.task.brief {
			t.Error("its turn counts as long")
		}
	})
}

// A task may become ready while the scheduler closes: a message that comes late.
func TestCloseBesideLateTasks(t *testing.T) {
	for range 50 {
		s := New(2, turn)
		var a answer
		s.Lend(&newJob(func(*Coro) bool { a.Store(true); return false }).Task, &a, nil)
		late := make(chan struct{})
		go s.Ready(&newJob(func(*Coro) bool { close(late); return false }).Task, nil)
		s.Close()
		<-late
	}
}
