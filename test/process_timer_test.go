// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
)

func TestSendAfter(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		start := time.Now()
		var tm *banyan.Timer
		in(t, n, a, func(self *banyan.Self) {
			tm = self.SendAfter(3*time.Second, "third")
			self.SendAfter(time.Second, "first")
			self.SendAfter(2*time.Second, "second")
			self.SendAfter(0, "now")
		})
		for i, want := range []string{"now", "first", "second", "third"} {
			if got := nextOf[string](t, l.infos); got != want || time.Since(start) != time.Duration(i)*time.Second {
				t.Fatalf("got %q after %v", got, time.Since(start))
			}
		}
		if tm.Stop() {
			t.Error("it has fired")
		}
		none(t, l.infos)
	})
}

func TestTimerStop(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		in(t, n, a, func(self *banyan.Self) {
			tm := self.SendAfter(time.Second, 1)
			if !tm.Stop() || tm.Stop() {
				t.Error("Stop tells lies")
			}
			every := self.Every(time.Second, 2)
			if !every.Stop() || every.Stop() {
				t.Error("Stop tells lies")
			}
		})
		<-time.After(time.Minute)
		none(t, l.infos)
	})
}

func TestEvery(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		start := time.Now()
		var tm *banyan.Timer
		in(t, n, a, func(self *banyan.Self) { tm = self.Every(time.Second, "tick") })
		for i := 1; i <= 5; i++ {
			if got := nextOf[string](t, l.infos); got != "tick" || time.Since(start) != time.Duration(i)*time.Second {
				t.Fatalf("tick %d: %q after %v", i, got, time.Since(start))
			}
		}
		tm.Stop()
		<-time.After(time.Minute)
		none(t, l.infos)
	})
}

func TestEveryDoesNotPileUp(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		hold := make(chan struct{})
		later(t, n, a, func(self *banyan.Self) error {
			self.Every(time.Second, "tick")
			<-hold
			return nil
		})
		<-time.After(20 * time.Second)
		if i, _ := n.Info(a.PID()); i.Queue != 1 {
			t.Errorf("%d messages queued", i.Queue)
		}
		close(hold)
		synctest.Wait()
		if got := len(l.infos); got != 1 {
			t.Fatalf("%d ticks", got)
		}
		<-time.After(3500 * time.Millisecond)
		if got := len(l.infos); got != 4 {
			t.Fatalf("%d ticks, want 4", got)
		}
	})
}

func TestEveryInAPlainProcess(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		done := make(chan int)
		_, err := banyan.Go(n, func(self *banyan.Self) error {
			tm := self.Every(time.Second, "tick")
			count := 0
			for range 3 {
				if _, err := self.Receive(self, banyan.OfType[string]()); err != nil {
					return err
				}
				count++
			}
			<-time.After(10 * time.Second) // one more is queued meanwhile
			tm.Stop()
			for {
				if _, err := self.Receive(banyan.Within(self, 2*time.Second)); err != nil {
					break
				}
				count++
			}
			done <- count
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := next(t, done); got != 4 {
			t.Fatalf("%d ticks", got)
		}
	})
}

type bump struct{ by int }

func (m bump) Cast(l *lab, _ *banyan.Self) error { l.infos <- m.by; return nil }

func TestCastAfter(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		start := time.Now()
		in(t, n, a, func(self *banyan.Self) {
			banyan.CastAfter(self, time.Second, bump{1})
			banyan.CastAfter(self, 2*time.Second, bump{2}).Stop()
		})
		if got := nextOf[int](t, l.infos); got != 1 || time.Since(start) != time.Second {
			t.Fatalf("got %d after %v", got, time.Since(start))
		}
		<-time.After(time.Minute)
		none(t, l.infos)
		alive(t, n, a.PID())
	})
}

func TestTimerForAnotherServerPanics(t *testing.T) {
	for name, start := range map[string]func(*banyan.Self){
		"CastAfter": func(self *banyan.Self) { banyan.CastAfter(self, time.Second, refill{"wrong server", 1}) },
		"CastEvery": func(self *banyan.Self) { banyan.CastEvery(self, time.Second, refill{"wrong server", 1}) },
	} {
		bubble(t, func(t *testing.T, n *banyan.Node) {
			_, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*lab, error) {
				start(self)
				return &lab{}, nil
			})
			if !errors.Is(err, banyan.ErrNotUnderstood) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

type bumpFirst struct{ By []int }

func (m bumpFirst) Cast(l *lab, _ *banyan.Self) error { l.infos <- m.By[0]; return nil }

func TestTimerCopiesItsCastAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		in(t, n, a, func(self *banyan.Self) {
			by := []int{1}
			banyan.CastAfter(self, time.Second, bumpFirst{by})
			banyan.CastEvery(self, 2*time.Second, bumpFirst{by})
			by[0] = 2
		})
		for range 3 {
			if got := nextOf[int](t, l.infos); got != 1 {
				t.Errorf("got %d, which was written after the timer had started", got)
			}
		}
	})
}

func TestTimersDieWithTheProcess(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		var self *banyan.Self
		in(t, n, a, func(s *banyan.Self) {
			self = s
			s.SendAfter(time.Second, 1)
			s.Every(time.Second, 2)
			banyan.CastAfter(s, time.Second, bump{3})
		})
		fail(t, n, a, nil)
		gone(t, n, a.PID())
		if tm := self.SendAfter(time.Second, 4); tm.Stop() {
			t.Error("a dead process has a timer")
		}
		<-time.After(time.Minute)
		none(t, l.infos)
		if d := n.Stats().DeadLetters; d != 0 {
			t.Errorf("%d dead letters", d)
		}
	})
}

// Timers pass the bounds of the mailbox: who overloads a process does not stop its clock.
func TestTimersPassAFullMailbox(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n, banyan.Mailbox(banyan.Limits{Messages: 2}))
		hold := make(chan struct{})
		later(t, n, a, func(self *banyan.Self) error {
			self.SendAfter(time.Second, "after")
			self.Every(time.Second, "every")
			banyan.CastAfter(self, time.Second, bump{3})
			<-hold
			return nil
		})
		synctest.Wait()
		for banyan.Send(outside(n), a.PID(), 0) == nil {
		}
		<-time.After(2 * time.Second)
		close(hold)
		got := map[any]int{}
		synctest.Wait()
		for len(l.infos) > 0 {
			got[<-l.infos]++
		}
		if got["after"] != 1 || got["every"] != 1 || got[3] != 1 || got[0] < 2 {
			t.Fatalf("got %v", got)
		}
	})
}

// beat is a note that a server sends to itself, or has others send.
type beat struct{ Held []int }

func (m beat) Cast(l *lab, _ *banyan.Self) error {
	l.infos <- m.Held[0]
	m.Held[0]++ // the next one has a copy of its own
	return nil
}

func TestCastEvery(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		start := time.Now()
		var tm *banyan.Timer
		in(t, n, a, func(self *banyan.Self) { tm = banyan.CastEvery(self, time.Second, beat{make([]int, 3)}) })
		for i := 1; i <= 3; i++ {
			if got := nextOf[int](t, l.infos); got != 0 || time.Since(start) != time.Duration(i)*time.Second {
				t.Fatalf("note %d: %d after %v", i, got, time.Since(start))
			}
		}
		in(t, n, a, func(*banyan.Self) { <-time.After(20 * time.Second) }) // it is busy: notes do not pile up
		if got := nextOf[int](t, l.infos); got != 0 {
			t.Error(got)
		}
		none(t, l.infos)
		if !tm.Stop() {
			t.Error("it had ended")
		}
		<-time.After(time.Minute)
		none(t, l.infos)
	})
}

// A server knows itself by its type, in its constructor too; another type is a mistake that ends it.
func TestMe(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		l, a := spawnLab(t, n)
		in(t, n, a, func(self *banyan.Self) {
			if me := banyan.Me[*lab](self); me.PID() != self.PID() {
				t.Error(me)
			} else if err := banyan.Cast(self, me, beat{make([]int, 2)}); err != nil {
				t.Error(err)
			}
		})
		if got := nextOf[int](t, l.infos); got != 0 {
			t.Error(got)
		}
		later(t, n, a, func(self *banyan.Self) error {
			banyan.Me[*shelf](self)
			return nil
		})
		gone(t, n, a.PID())
	})
}

// Processes share the queues that fire their timers.
func TestManyTimersFireOnTime(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		const processes, each = 20, 150
		r, start := newRand(1), time.Now()
		results := make(chan []time.Duration)
		for range processes {
			delays := r.Perm(each)
			_, err := banyan.Go(n, func(self *banyan.Self) error {
				var timers []*banyan.Timer
				for _, d := range delays {
					timers = append(timers, self.SendAfter(time.Duration(d+1)*time.Second, d))
				}
				for i, timer := range timers {
					if delays[i]%3 != 0 {
						timer.Stop()
					}
				}
				var times []time.Duration
				for {
					if _, err := banyan.ReceiveOf[int](banyan.Within(self, time.Minute), self); err != nil {
						results <- times
						return nil
					}
					times = append(times, time.Since(start))
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		for range processes {
			times := <-results
			if len(times) != each/3 {
				t.Fatalf("%d timers have fired", len(times))
			}
			for i, got := range times {
				if want := time.Duration(3*i+1) * time.Second; got != want {
					t.Fatalf("a timer has fired after %v, want %v", got, want)
				}
			}
		}
	})
}
