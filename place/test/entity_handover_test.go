// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// note writes a number down.
type note struct {
	N     int
	Pause time.Duration // how long that takes
}

func (m note) Cast(c *cart, self *banyan.Self) error {
	if m.Pause > 0 {
		take(self, m.Pause)
	}
	c.Notes = append(c.Notes, m.N)
	return nil
}

// noteLater writes a number down in a while.
type noteLater struct {
	N     int
	After time.Duration
}

func (m noteLater) Call(_ *cart, self *banyan.Self) (bool, error) {
	banyan.CastAfter[*cart](self, m.After, note{N: m.N})
	return true, nil
}

type readNotes struct{}

func (readNotes) Call(c *cart, _ *banyan.Self) (string, error) { return fmt.Sprint(c.Notes), nil }

// take lets time pass in a handler, without a worker.
func take(self *banyan.Self, d time.Duration) {
	var l pace.Latch
	time.AfterFunc(d, l.Open)
	_ = l.Wait(context.WithoutCancel(self)) // the test's time
}

func init() {
	banyan.RegisterCast[note]("note")
	banyan.RegisterCall[noteLater]("note later")
	banyan.RegisterCall[readNotes]("read notes")
}

// notes asks an entity what it has written down.
func (s *shop) notes(from string, k *place.Kind[*cart], key string) string {
	s.t.Helper()
	got, err := banyan.Call(s.ctx(from), k.Of(key), readNotes{}, banyan.Timeout(20*time.Second))
	if err != nil {
		s.t.Errorf("%s: %v", key, err)
	}
	return got
}

// What waits for an entity when its shard moves is handled at the new place: once, in order, before what its
// senders send then, and what its timers were to send comes when it is due.
func TestMessagesMoveWithTheirEntity(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(3))
	withShop(t, 3, func(s *shop) {
		for i, how := range []string{"move", "drain"} {
			key := fmt.Sprint("user-", i)
			from := s.add("n0@sim", carts, key, 1).Where
			ctx := s.ctx("n0@sim")
			if _, err := request(s, "n0@sim", carts, key, noteLater{99, 30 * time.Second}); err != nil {
				t.Fatal(err)
			}
			want := "["
			for n := range 50 {
				want += fmt.Sprint(n, " ")
				m := note{N: n}
				if n == 2 {
					m.Pause = 500 * time.Millisecond
				}
				if err := banyan.Cast(ctx, carts.Of(key), m); err != nil {
					t.Fatal(err)
				}
			}
			pass(100 * time.Millisecond) // it is busy with the third
			var work sync.WaitGroup
			work.Go(func() { // its caller waits behind the notes
				if got := s.notes("n0@sim", carts, key); got != want[:len(want)-1]+"]" {
					t.Errorf("%s: a call overtakes: %s", how, got)
				}
			})
			pass(10 * time.Millisecond)
			if how == "drain" {
				if err := s.node(string(from)).Cluster.Quiesce(s.ctx(string(from))); err != nil {
					t.Error(err)
				}
			} else if err := carts.Move(ctx, carts.ShardOf(key), other(from)); err != nil {
				t.Error(err)
			}
			work.Wait()
			if f := s.add("n0@sim", carts, key, 1); f.Where == from || f.Items != 2 {
				t.Errorf("%s: %+v was on %s", how, f, from)
			}
			pass(time.Minute)
			if got := s.notes("n0@sim", carts, key); got != want+"99]" {
				t.Errorf("%s: %s", how, got)
			}
		}
	}, carts)
}

func other(than banyan.Atom) banyan.Atom {
	if than == "n0@sim" {
		return "n1@sim"
	}
	return "n0@sim"
}

// A note that comes while an entity falls asleep wakes it again, and so does what its timers were to send.
func TestTimersWakeEntities(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1), place.Idle(2*time.Second))
	withShop(t, 3, func(s *shop) {
		if _, err := request(s, "n0@sim", carts, "a", noteLater{7, time.Minute}); err != nil {
			t.Fatal(err)
		}
		pass(30 * time.Second)
		if n := awake(s, "cart"); n != 0 {
			t.Errorf("%d are awake", n)
		}
		pass(31 * time.Second)
		if n := awake(s, "cart"); n != 1 {
			t.Errorf("%d are awake when the timer is due", n)
		}
		if got := s.notes("n1@sim", carts, "a"); got != "[7]" {
			t.Error(got)
		}
	}, carts)
}

func awake(s *shop, kind string) (n int) {
	for _, name := range s.names {
		for _, f := range friend.Of[place.Placer]().Entities(s.node(name).Placer, s.ctx(name), 0) {
			if f.Kind == kind {
				n += f.Awake
			}
		}
	}
	return n
}

// While callers go on, a node drains and comes back: each call is answered, once, and few shards are away at a time.
func TestDrainUnderCalls(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(24))
	withShop(t, 3, func(s *shop) {
		const keys = 48
		var over atomic.Bool
		var work sync.WaitGroup
		var longest [keys]time.Duration
		for i := range keys {
			work.Go(func() {
				key, sum := fmt.Sprint("user-", i), 0
				for !over.Load() {
					began := time.Now()
					f := s.add(three[i%2], carts, key, 1)
					longest[i] = max(longest[i], time.Since(began))
					sum++
					if f.Items != sum {
						t.Errorf("%s: %d after %d calls", key, f.Items, sum)
						return
					}
					pass(5 * time.Millisecond)
				}
			})
		}
		pass(time.Second)
		if err := s.node("n2@sim").Cluster.Quiesce(s.ctx("n2@sim")); err != nil {
			t.Error(err)
		}
		pass(100 * time.Millisecond)
		over.Store(true)
		work.Wait()
		for i, d := range longest {
			if d > time.Second {
				t.Errorf("user-%d has waited %v", i, d)
			}
		}
		t.Log(longest)
		report, err := ops.PlaceAt("n0@sim").AllEntities(s.ctx("n0@sim"), 0)
		must(t, err)
		for _, f := range report.List {
			if f.Node != "n2@sim" && (f.Shards != 12 || f.Moves != 4) || f.Node == "n2@sim" && f.Shards+f.Awake != 0 {
				t.Errorf("%+v", f)
			}
		}
	}, carts)
}

// When all nodes were restarted thousands of reminders may be due: they are carried out, but not all at once.
func TestDueRemindersAreThrottled(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	var now, most atomic.Int64
	slow := func(ctx context.Context, self *banyan.Self) (*cart, error) {
		most.Store(max(most.Load(), now.Add(1)))
		take(self, 20*time.Millisecond)
		now.Add(-1)
		return newCart(ctx, self)
	}
	carts := place.Entities("cart", slow, place.Saved(store), place.Shards(1), place.Idle(2*time.Second))
	withShop(t, 3, func(s *shop) {
		const many = 300
		var work sync.WaitGroup
		for i := range many {
			work.Go(func() {
				if _, err := request(s, "n0@sim", carts, fmt.Sprint("user-", i), addLater{1, time.Minute}); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		pass(40 * time.Second)
		if n := awake(s, "cart"); n != 0 {
			t.Fatalf("%d are awake", n)
		}
		most.Store(0)
		pass(40 * time.Second)
		if n := most.Load(); n > 64 || n < 10 {
			t.Errorf("%d were started at one time", n)
		}
		for i := range many {
			if f := s.add("n0@sim", carts, fmt.Sprint("user-", i), 0); f.Items != 1 {
				t.Fatalf("%+v", f)
			}
		}
	}, carts)
}
