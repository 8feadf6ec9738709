// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// These tests kill nodes at different points of a reminder's turn, and check which reminder is given up, and when.

type (
	// trap is a state machine whose handlers the test supplies. The machine's state is not saved.
	trap struct {
		statem.Machine[bool] `place:"-"`
		Postponed            int32
		Wire                 tripwire
	}
	// tripwire calls a function when it is encoded.
	tripwire struct{ trip func() }

	trapCall     struct{ Name string }
	trapPost     struct{ Name string }
	trapReminder struct{ Name trapName }
	trapName     struct{ text string } // calls the handler "decode NAME" when it is decoded
	trapHandlers map[string]func(*trap, *banyan.Self) error

	trapTest struct {
		*servicetest.Cluster
		t        *testing.T
		handlers trapHandlers
		faults   chan func() // for the test's goroutine
		deaths   int
	}
)

var (
	currentTrap *trapTest

	traps = place.Entities("trap", func(_ context.Context, self *banyan.Self) (*trap, error) {
		s := &trap{Machine: statem.In(false)}
		return s, s.handle(self, "start "+place.Key(self))
	}, place.Transactional(), place.Shards(1))
)

func init() {
	banyan.RegisterCall[trapCall]("trap call")
	banyan.RegisterCast[trapPost]("trap post")
	place.RegisterReminder[trapReminder]("trap reminder")
}

func (s *trap) handle(self *banyan.Self, name string) error {
	if f := currentTrap.handlers[name]; f != nil {
		return f(s, self)
	}
	return nil
}

func (m trapCall) Call(s *trap, self *banyan.Self) (bool, error) { return true, s.handle(self, m.Name) }
func (m trapPost) Cast(s *trap, self *banyan.Self) error         { return s.handle(self, m.Name) }
func (m trapReminder) Cast(s *trap, self *banyan.Self) error     { return s.handle(self, m.Name.text) }

func (s *trap) Enter(self *banyan.Self, _ bool) error {
	if !s.State() {
		return nil
	}
	return s.handle(self, "armed")
}

func (w tripwire) MarshalBinary() ([]byte, error) {
	if w.trip != nil {
		w.trip()
	}
	return []byte{1}, nil
}

func (*tripwire) UnmarshalBinary([]byte) error    { return nil }
func (n trapName) MarshalBinary() ([]byte, error) { return []byte(n.text), nil }

func (n *trapName) UnmarshalBinary(data []byte) error {
	n.text = string(data)
	return new(trap).handle(nil, "decode "+string(data))
}

func armTrap(s *trap, _ *banyan.Self) error {
	s.Next(true)
	return nil
}

// remindOf returns a handler that sets reminders, which are due in the given order.
func remindOf(names ...string) func(*trap, *banyan.Self) error {
	return func(_ *trap, self *banyan.Self) (err error) {
		for i, name := range names {
			due := time.Now().Add(time.Second + time.Duration(i)*time.Millisecond)
			err = errors.Join(err, place.Remind(self, name, due, trapReminder{trapName{name}}))
		}
		return err
	}
}

func withTraps(t *testing.T, test func(*trapTest)) {
	needs.Time(t)
	currentTrap = &trapTest{t: t}
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		currentTrap.Cluster = c
		currentTrap.faults = make(chan func(), 100)
		test(currentTrap)
	}, traps)
}

// kill takes a while, as running out of memory does, so that earlier commits complete.
func (tt *trapTest) kill(ctx context.Context) error {
	pass(200 * time.Millisecond)
	if ctx.Err() == nil {
		tt.faults <- func() {
			tt.deaths++
			node := tt.Number(banyan.NodeOf(ctx).Name())
			tt.Kill(node)
			must(tt.t, tt.Restart(node))
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

func (tt *trapTest) call(key, handler string) {
	tt.t.Helper()
	_, err := banyan.Call(tt.On(0), traps.Of(key), trapCall{handler})
	must(tt.t, err)
}

// afterLastCrash outlasts the longest pause of work that has crashed.
const afterLastCrash = 9 * time.Minute

// settle applies faults until they stop.
func (tt *trapTest) settle() {
	for tt.deaths < 24 {
		select {
		case fault := <-tt.faults:
			fault()
		case <-time.After(afterLastCrash):
			return
		}
	}
}

func (tt *trapTest) expectOneGivenUp() {
	tt.t.Helper()
	tt.settle()
	list := deadLetters(tt.t, tt.Cluster)
	if tt.deaths != 5 || len(list) != 1 || !strings.Contains(list[0].Error, "its node died") {
		tt.t.Errorf("%d deaths, dead letters: %+v", tt.deaths, list)
	}
}

func TestPoisonReminderThatWasPostponed(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		tt.handlers = trapHandlers{
			"set": remindOf("poison"),
			"arm": armTrap,
			"poison": func(s *trap, self *banyan.Self) error {
				if !s.State() {
					banyan.CastAfter[*trap](self, time.Second, trapPost{"arm"})
					return s.Postpone()
				}
				return tt.kill(self.Context())
			},
		}
		tt.call("a", "set")
		tt.expectOneGivenUp()
	})
}

func TestPoisonReminderThatKillsDuringEnter(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		tt.handlers = trapHandlers{
			"set a":  remindOf("poison"),
			"set b":  remindOf("harmless"),
			"poison": armTrap,
			"armed": func(_ *trap, self *banyan.Self) error {
				return tt.kill(self.Context())
			},
			"harmless": func(_ *trap, self *banyan.Self) error {
				ctx := self.Context()
				select {
				case <-ctx.Done():
				case <-time.After(time.Second):
				}
				return ctx.Err()
			},
		}
		tt.call("a", "set a")
		tt.call("b", "set b")
		tt.expectOneGivenUp()
	})
}

func TestPoisonReminderThatReleasesAnother(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		tt.handlers = trapHandlers{
			"set":      remindOf("harmless", "poison"),
			"harmless": func(s *trap, _ *banyan.Self) error { return s.Postpone() },
			"poison": func(s *trap, self *banyan.Self) error {
				ctx := self.Context()
				s.Wire.trip = func() { _ = tt.kill(ctx) }
				return armTrap(s, self)
			},
		}
		tt.call("a", "set")
		tt.expectOneGivenUp()
	})
}

func TestPoisonReminderThatKillsWhenDecoded(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		var entity atomic.Pointer[context.Context]
		var stored atomic.Bool
		tt.handlers = trapHandlers{
			"set": remindOf("poison"),
			"start a": func(_ *trap, self *banyan.Self) error {
				entity.Store(new(self.Context()))
				return nil
			},
			"decode poison": func(*trap, *banyan.Self) error {
				if !stored.Load() {
					return nil
				}
				return tt.kill(*entity.Load())
			},
		}
		tt.call("a", "set")
		stored.Store(true)
		tt.settle()
		stored.Store(false)
		tt.expectOneGivenUp()
	})
}

func TestPoisonReminderKeepsItsDeathsInAMove(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		var attempts atomic.Int32
		tt.handlers = trapHandlers{
			"set": remindOf("poison"),
			"poison": func(_ *trap, self *banyan.Self) error {
				ctx := self.Context()
				if attempts.Add(1) != 4 {
					return tt.kill(ctx)
				}
				tt.faults <- func() {
					next := tt.On((tt.Number(banyan.NodeOf(ctx).Name()) + 1) % 3)
					must(t, traps.Move(next, 0, banyan.NodeOf(next).Name()))
				}
				<-ctx.Done()
				return ctx.Err()
			},
		}
		tt.call("a", "set")
		tt.expectOneGivenUp()
	})
}

func TestReleasedReminderIsRetriedIfItCannotRun(t *testing.T) {
	withTraps(t, func(tt *trapTest) {
		var unreadable, handled atomic.Bool
		tt.handlers = trapHandlers{
			"set": remindOf("waits", "arm"),
			"arm": func(s *trap, self *banyan.Self) error {
				unreadable.Store(true)
				return armTrap(s, self)
			},
			"decode waits": func(*trap, *banyan.Self) error {
				if unreadable.Swap(false) {
					return errors.New("not now")
				}
				return nil
			},
			"waits": func(s *trap, _ *banyan.Self) error {
				if !s.State() {
					return s.Postpone()
				}
				handled.Store(true)
				return nil
			},
		}
		tt.call("a", "set")
		tt.Pass(10 * time.Second)
		if unreadable.Load() || !handled.Load() {
			t.Errorf("failed once: %v, handled: %v; want both", !unreadable.Load(), handled.Load())
		}
	})
}
