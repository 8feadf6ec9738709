// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
)

// withPurses runs f with a Transactional kind on three nodes.
func withPurses(t *testing.T, f func(*shop, *place.Kind[*purse]), opts ...place.Option) {
	purses := place.Entities("purse", newPurse, append([]place.Option{place.Shards(1)}, opts...)...)
	withShop(t, 3, func(s *shop) { f(s, purses) }, purses)
}

var panics = do(func(*purse, *banyan.Self) error { panic("injected") })

func TestTerminateAfterCrashCreatesNoMoney(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		s.must(purses.Of("ann"), do(func(p *purse, _ *banyan.Self) error {
			p.Cents = 100
			p.onTerminate = func(p *purse, self *banyan.Self) error {
				p.Cents = 0
				return banyan.Cast(self, purses.Of("bob"), addCents(100))
			}
			return nil
		}))
		if _, err := s.try(purses.Of("ann"), panics); !errors.Is(err, banyan.ErrDied) {
			s.t.Fatal(err)
		}
		pass(time.Second)
		if ann, bob := s.must(purses.Of("ann"), peek).Cents, s.must(purses.Of("bob"), peek).Cents; ann+bob != 100 {
			s.t.Errorf("%d and %d cents, want 100 in all", ann, bob)
		}
	})
}

func TestDiscardedTurnIsNotAcknowledged(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		got, err := s.try(purses.Of("ann"), do(func(p *purse, self *banyan.Self) error {
			p.Cents = 5
			later := banyan.Defer[purseView](self)
			p.onTerminate = func(*purse, *banyan.Self) error { return later.Reply(purseView{Cents: 5}) }
			panic("injected")
		}))
		if !errors.Is(err, banyan.ErrDied) {
			s.t.Errorf("the call returned %+v, %v", got, err)
		}
	})
}

func TestSaveOfTerminateIsRetried(t *testing.T) {
	store := newCabinet()
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		from := s.must(purses.Of("ann"), do(func(p *purse, _ *banyan.Self) error {
			p.onTerminate = func(p *purse, _ *banyan.Self) error { p.Cents++; return nil }
			return nil
		})).Node
		store.onSave(func(string, place.State) error {
			store.onSave(nil)
			return errors.New("disk full")
		})
		if err := purses.Move(s.ctx("n0@sim"), 0, other(from)); err != nil || s.must(purses.Of("ann"), peek).Cents != 1 {
			s.t.Errorf("the change of Terminate is lost; Move returned %v", err)
		}
	}, place.Transactional(store))
}

func TestCallingItselfFailsAtOnce(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			ctx, cancel := context.WithTimeout(self, time.Second)
			defer cancel()
			if _, err := banyan.Call(ctx, purses.Of("ann"), peek); !errors.Is(err, banyan.ErrCallingSelf) {
				s.t.Errorf("err = %v, want ErrCallingSelf", err)
			}
			return nil
		}))
	})
}

func TestCastsToItselfBeyondMailbox(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		add := addCents(1)
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) (err error) {
			for range 501 {
				err = errors.Join(err, banyan.Cast(self, purses.Of("ann"), add))
			}
			_, callErr := banyan.Call(self, purses.Of("bob"), peek, banyan.Timeout(time.Minute))
			return errors.Join(err, callErr)
		}))
		pass(10 * time.Second)
		if got := s.must(purses.Of("ann"), peek).Cents; got != 501 {
			t.Errorf("%d casts were handled, want 501", got)
		}
	}, purses, service.With(banyan.WithMailbox(banyan.Limits{Messages: 500})))
}

func TestCastsToHangingKeyDelaySenderOnce(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", func(ctx context.Context, self *banyan.Self) (*purse, error) {
		if place.Key(self) == "hangs" {
			<-ctx.Done()
		}
		return newPurse(ctx, self)
	}, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		began := time.Now()
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) (err error) {
			for range 20 {
				err = errors.Join(err, banyan.Cast(self, purses.Of("hangs"), addCents(1)))
			}
			return errors.Join(err, banyan.Cast(self, purses.Of("bob"), addCents(1)))
		}))
		pass(100 * time.Millisecond) // after that delay, the outbox delivers the other casts
		if got := s.must(purses.Of("bob"), peek).Cents; got != 1 || time.Since(began) > 6*time.Second {
			t.Errorf("%d cents after %v of virtual time", got, time.Since(began))
		}
	}, purses)
}

// With Saved, a handler may answer a waiting entity and then call it.
func TestSavedRepliesBeforeCall(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		var later banyan.Later[purseView]
		waiting := s.begin(purses.Of("bob"), do(func(_ *purse, self *banyan.Self) error {
			_, err := banyan.Call(self, purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
				later = banyan.Defer[purseView](self)
				return nil
			}))
			return err
		}))
		pass(time.Second)
		s.must(purses.Of("ann"), do(func(p *purse, self *banyan.Self) error {
			p.Cents++
			err := later.Reply(purseView{})
			_, callErr := banyan.Call(self, purses.Of("bob"), do(func(*purse, *banyan.Self) error {
				if s.rowsOf("ann") != 1 {
					s.t.Error("the reply left before the commit")
				}
				return nil
			}))
			return errors.Join(err, callErr)
		}))
		if r := <-waiting; r.err != nil {
			s.t.Error(r.err)
		}
	}, place.Saved())
}

func TestRestartForRollbackIsNoCrash(t *testing.T) {
	needs.Time(t)
	start := func(context.Context, *banyan.Self) (*sealedPurse, error) {
		return &sealedPurse{snapshots: new(atomic.Int64)}, nil
	}
	single := place.Singleton("single", start, place.Transactional())
	tree := place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("child", start, supervisor.Transient), place.Transactional()))
	withShop(t, 3, func(s *shop) {
		for _, to := range []banyan.Dest[*sealedPurse]{single, place.To[*sealedPurse](tree, "child")} {
			for i := range 20 {
				m := appendSealed{"x", i%2 == 1}
				got, err := banyan.Call(s.ctx("n0@sim"), to, m, banyan.Timeout(time.Second))
				if m.Fail && !errors.Is(err, errDeclined) || !m.Fail && got != strings.Repeat("x", i/2+1) {
					t.Fatalf("call %d returned %q, %v", i, got, err)
				}
			}
		}
	}, single, tree)
}

func TestCrashBeforeReminderBacksOff(t *testing.T) {
	needs.Time(t)
	var starts atomic.Int64
	purses := place.Entities("purse", func(ctx context.Context, self *banyan.Self) (*purse, error) {
		if n := starts.Add(1); n > 1 && n < 100 {
			return &purse{}, banyan.Cast(self, banyan.Me[*purse](self), panics)
		}
		return newPurse(ctx, self)
	}, place.Saved(), place.Shards(1), place.Idle(time.Second))
	withShop(t, 3, func(s *shop) {
		s.must(purses.Of("ann"), withReminder(1, 5*time.Second, addCents(1)))
		pass(10 * time.Second)
		if starts.Load() < 3 || starts.Load() > 8 {
			t.Errorf("%d starts within 5 s of the reminder", starts.Load())
		}
	}, purses)
}

func TestEmptyMapStaysWritable(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		s.must(purses.Of("ann"), addCents(1))
		pass(5 * time.Second)
		got := s.must(purses.Of("ann"), do(func(p *purse, _ *banyan.Self) error { p.Tags["a"] = 1; return nil }))
		if got.Cents != 1 || got.Tags["a"] != 1 {
			s.t.Errorf("after sleep: %+v", got)
		}
	}, place.Idle(time.Second))
}

// door is a state machine whose state is saved. While it is closed, it postpones all messages but openDoor.
type door struct {
	statem.Machine[bool]
	entered byte
}

func newDoor(context.Context, *banyan.Self) (*door, error) {
	return &door{Machine: statem.In(false)}, nil
}

func (d *door) Snapshot() (int, []byte, error) {
	return 1, fmt.Append(nil, d.State(), " ", d.entered), nil
}

func (d *door) Restore(_ int, data []byte) error {
	var open bool
	_, err := fmt.Sscan(string(data), &open, &d.entered)
	d.Machine = statem.In(open)
	return err
}

type (
	openDoor  struct{}
	enterDoor struct{}
	countDoor struct{}
)

func (openDoor) Call(d *door, _ *banyan.Self) (bool, error) {
	d.Next(true)
	return true, nil
}

func (enterDoor) Cast(d *door, _ *banyan.Self) error {
	if !d.State() {
		return d.Postpone()
	}
	d.entered++
	return nil
}

func (countDoor) ReadOnly() bool { return true }

func (countDoor) Call(d *door, _ *banyan.Self) (byte, error) {
	if !d.State() {
		return 0, d.Postpone()
	}
	return d.entered, nil
}

func init() {
	banyan.RegisterCall[openDoor]("open door")
	banyan.RegisterCast[enterDoor]("enter door")
	banyan.RegisterCall[countDoor]("count door")
}

func TestStateMachineTransitionIsPartOfTurn(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	doors := place.Entities("door", newDoor, place.Transactional(store), place.Shards(1), place.Idle(2*time.Second))
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		store.onSave(func(string, place.State) error { return errors.New("disk full") })
		if _, err := banyan.Call(ctx, doors.Of("front"), openDoor{}); !errors.Is(err, banyan.ErrDied) {
			t.Errorf("a transition that was not saved returned %v", err)
		}
		store.onSave(nil)
		postponed := make(chan error)
		go func() {
			_, err := banyan.Call(ctx, doors.Of("front"), countDoor{})
			postponed <- err
		}()
		pass(time.Second)
		err := banyan.Cast(ctx, doors.Of("front"), enterDoor{})
		_, openErr := banyan.Call(ctx, doors.Of("front"), openDoor{})
		if err := errors.Join(err, openErr, <-postponed); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Second)
		if n, err := banyan.Call(ctx, doors.Of("front"), countDoor{}); n != 1 || err != nil {
			t.Errorf("the cast that was postponed behind a read counted %d, %v", n, err)
		}
	}, doors)
}

func TestCastWithinTimesOut(t *testing.T) {
	needs.Time(t)
	withPurses(t, func(s *shop, purses *place.Kind[*purse]) {
		from := string(other(s.must(purses.Of("ann"), peek).Node))
		s.Sim.Isolate(from)
		defer s.Sim.HealAll()
		pass(90 * time.Second) // its connections close
		ctx, cancel := context.WithCancel(s.ctx(from))
		defer time.AfterFunc(20*time.Second, cancel).Stop()
		if err := banyan.Cast(banyan.Within(ctx, time.Second), purses.Of("ann"), addCents(1)); err == nil || ctx.Err() != nil {
			s.t.Errorf("the cast returned %v, and its parent context has %v", err, ctx.Err())
		}
	})
}
