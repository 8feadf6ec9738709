// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// cabinet is a Store of many states. All its nodes share it.
type cabinet struct {
	mu     sync.Mutex
	rows   map[string]place.State
	tokens map[string]uint64
	loads  map[string]int
	save   func(name string, s place.State) error // before each Save; it may take its time
}

func newCabinet() *cabinet {
	return &cabinet{rows: map[string]place.State{}, tokens: map[string]uint64{}, loads: map[string]int{}}
}

func (s *cabinet) Load(_ context.Context, name string, token uint64) (*place.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if token < s.tokens[name] {
		return nil, place.ErrStale
	}
	s.tokens[name] = token
	s.loads[name]++
	if st, ok := s.rows[name]; ok {
		return &st, nil
	}
	return nil, nil
}

func (s *cabinet) Save(_ context.Context, name string, token uint64, st place.State) error {
	s.mu.Lock()
	before := s.save
	s.mu.Unlock()
	if before != nil {
		if err := before(name, st); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if token != s.tokens[name] {
		return place.ErrStale
	}
	s.rows[name] = st
	return nil
}

func (s *cabinet) onSave(f func(name string, s place.State) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.save = f
}

func (s *cabinet) loaded(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loads[name]
}

func (s *cabinet) saved() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.rows)
}

// request calls an entity for anything.
func request[M interface {
	Call(*cart, *banyan.Self) (bool, error)
}](s *shop, from string, k *place.Kind[*cart], key string, m M) (bool, error) {
	return banyan.Call(s.ctx(from), k.Of(key), m, banyan.Timeout(20*time.Second))
}

// remindFailing asks for a reminder whose handler fails.
type remindFailing struct{}

func (remindFailing) Call(_ *cart, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "fail", time.Now().Add(time.Second), failNow{})
}

type failNow struct{}

var failures atomic.Int64

func (failNow) Cast(*cart, *banyan.Self) error {
	failures.Add(1)
	return errors.New("this never works")
}

// Terminate takes long for some.
func (c *cart) Terminate(*banyan.Self, error) {
	if strings.HasPrefix(c.key, "stuck") {
		pass(time.Minute)
	}
}

func init() {
	banyan.RegisterCall[remindFailing]("remind failing")
	place.RegisterReminder[failNow]("fail now")
}

// A reminder that was handled, and could not be saved as that, comes again, though nobody sends anything.
func TestReminderComesAgainIfItIsNotSaved(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		if _, err := request(s, "n0@sim", carts, "a", addLater{5, 10 * time.Second}); err != nil {
			t.Fatal(err)
		}
		failed := false
		store.onSave(func(_ string, st place.State) error {
			if len(st.Reminders) == 0 && !failed {
				failed = true
				return errors.New("the disk is full")
			}
			return nil
		})
		pass(40 * time.Second)
		if n := store.loaded("cart:a"); !failed || n != 2 {
			t.Errorf("it was started %d times, want 2", n)
		}
		if f := s.add("n0@sim", carts, "a", 0); f.Items != 5 {
			t.Errorf("%+v", f)
		}
	}, carts)
}

// A reminder whose handler always fails is tried again and again, but with pauses.
func TestReminderThatFails(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		failures.Store(0)
		if _, err := request(s, "n0@sim", carts, "a", remindFailing{}); err != nil {
			t.Fatal(err)
		}
		pass(30 * time.Second)
		if n := failures.Load(); n < 3 || n > 20 {
			t.Errorf("it was tried %d times in half a minute", n)
		}
	}, carts)
}

// What is stored of a reminder that was never set starts its entity once, not for ever.
func TestReminderThatWasNotSet(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(1), place.Idle(2*time.Second))
	withShop(t, 3, func(s *shop) {
		store.onSave(func(_ string, st place.State) error {
			if len(st.Reminders) > 0 {
				return errors.New("the disk is full")
			}
			return nil
		})
		if _, err := request(s, "n0@sim", carts, "a", addLater{5, 10 * time.Second}); err == nil {
			t.Fatal("it was saved")
		}
		pass(2 * time.Minute)
		if n := store.loaded("cart:a"); n != 2 {
			t.Errorf("it was started %d times, want 2", n)
		}
	}, carts)
}

// A shard that ends saves all its states in the time that it has, and one that falls asleep holds up nobody.
func TestShardSavesWhatSleeps(t *testing.T) {
	needs.Time(t)
	store := newCabinet()
	carts := place.Entities("cart", newCart, place.SavedOnMove(store), place.Shards(1), place.Idle(time.Minute))
	withShop(t, 3, func(s *shop) {
		const many = 400
		var where banyan.Atom
		for i := range many {
			where = s.add("n0@sim", carts, fmt.Sprint("user-", i), 1).Where
		}
		store.onSave(func(string, place.State) error { pass(50 * time.Millisecond); return nil })
		if err := s.node(string(where)).Cluster.Quiesce(s.ctx(string(where))); err != nil {
			t.Error(err)
		}
		if n := store.saved(); n != many {
			t.Errorf("%d of %d states are saved", n, many)
		}
		store.onSave(func(string, place.State) error { pass(4 * time.Second); return nil })
		other := three[0]
		if other == string(where) {
			other = three[1]
		}
		s.add(other, carts, "user-1", 1)
		pass(63 * time.Second) // it is about to sleep
		slowest := time.Duration(0)
		for range 20 {
			began := time.Now()
			s.add(other, carts, fmt.Sprint("new-", began.UnixNano()), 1)
			slowest = max(slowest, time.Since(began))
			pass(100 * time.Millisecond)
		}
		if slowest > time.Second {
			t.Errorf("another key has waited %v for a state that was saved", slowest)
		}
	}, carts)
}

// A node that has lost its lease, and so its entities, can be drained when it is back.
func TestDrainAfterALostLease(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(3))
	withShop(t, 3, func(s *shop) {
		on := map[banyan.Atom]bool{}
		for i := range 12 {
			on[s.add("n0@sim", carts, fmt.Sprint("user-", i), 1).Where] = true
		}
		if !on["n2@sim"] {
			t.Fatal("n2 has no entity")
		}
		s.Sim.Isolate("n2@sim")
		pass(10 * time.Second)
		s.Sim.HealAll()
		pass(20 * time.Second)
		ctx, cancel := context.WithTimeout(s.On(2), 20*time.Second)
		defer cancel()
		if err := s.node("n2@sim").Cluster.Quiesce(ctx); err != nil {
			t.Error(err)
		}
	}, carts)
}

// What a killed entity was saving has come to its end before the next one reads its state.
func TestEntityKilledWhileItSaves(t *testing.T) {
	store := newCabinet()
	carts := place.Entities("cart", newCart, place.Saved(store), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		f := s.add("n0@sim", carts, "a", 1)
		var slow atomic.Bool
		slow.Store(true)
		store.onSave(func(string, place.State) error {
			if slow.Swap(false) {
				pass(3 * time.Second)
			}
			return nil
		})
		node := s.Sim.Node(string(f.Where))
		go func() {
			_, _ = banyan.Call(s.ctx(string(f.Where)), carts.Of("a"), addItems{10})
		}()
		pass(100 * time.Millisecond)
		pid, ok := node.Whereis("place/cart:a")
		if !ok {
			t.Fatal("it is not there")
		}
		if err := banyan.SendExit(s.ctx(string(f.Where)), pid, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Millisecond)
		next := s.add("n0@sim", carts, "a", 100)
		pass(5 * time.Second)
		if err := banyan.Cast(s.ctx(string(f.Where)), carts.Of("a"), failNow{}); err != nil { // it is started anew
			t.Fatal(err)
		}
		pass(time.Second)
		if got := s.add("n0@sim", carts, "a", 0); got.Items != next.Items {
			t.Errorf("it has answered %d, and then has %d", next.Items, got.Items)
		}
	}, carts)
}

// Sleeping entities with many reminders cost a shard no more with time.
func TestShardLooksNoMoreThanItMust(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1), place.Idle(2*time.Second))
	withShop(t, 3, func(s *shop) {
		var where banyan.Atom
		for i := range 120 {
			key := fmt.Sprint("user-", i)
			where = s.add("n0@sim", carts, key, 1).Where
			if _, err := request(s, "n0@sim", carts, key, addLater{1, 20*time.Second + time.Duration(i)*500*time.Millisecond}); err != nil {
				t.Fatal(err)
			}
		}
		node := s.Sim.Node(string(where))
		shard, _ := node.Whereis("place/cart/shard/0")
		pass(60 * time.Second)
		before, _ := node.Info(shard)
		pass(10 * time.Second)
		after, ok := node.Info(shard)
		if n := after.Turns - before.Turns; !ok || n < 20 || n > 250 {
			t.Errorf("%d messages for 20 reminders", n)
		}
	}, carts)
}

// A reminder that is put off takes the place of the one before, which does not come any more.
func TestReminderPutOff(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		for range 50 {
			if _, err := request(s, "n0@sim", carts, "a", addLater{1, time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		node := s.Sim.Node(string(s.add("n0@sim", carts, "a", 0).Where))
		pid, _ := node.Whereis("place/cart:a")
		before, _ := node.Info(pid)
		pass(2 * time.Minute)
		after, ok := node.Info(pid)
		if n := after.In - before.In; !ok || n != 1 {
			t.Errorf("%d messages for one reminder", n)
		}
	}, carts)
}

// An entity that does not end when it is to sleep is killed, and its key goes on.
func TestEntityThatDoesNotEnd(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Unsaved(), place.Shards(1), place.Idle(5*time.Second))
	withShop(t, 3, func(s *shop) {
		s.add("n0@sim", carts, "stuck", 1)
		pass(15 * time.Second)
		if f := s.add("n0@sim", carts, "stuck", 1); f.Items != 1 {
			t.Errorf("%+v", f)
		}
		pass(2 * time.Minute)
	}, carts)
}

// Who knows an entity on a node that is silent now does not wait for that node.
func TestEntityOnASilentNode(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(3))
	withShop(t, 3, func(s *shop) {
		var there []string
		for i := range 12 {
			key := fmt.Sprint("user-", i)
			if s.add("n0@sim", carts, key, 1).Where == "n2@sim" {
				there = append(there, key)
			}
		}
		s.Sim.Isolate("n2@sim")
		pass(5 * time.Second)
		for _, key := range there {
			began := time.Now()
			s.add("n0@sim", carts, key, 1)
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("%s: it took %v", key, took)
			}
		}
		if len(there) == 0 {
			t.Error("n2 has no entity")
		}
		s.Sim.HealAll()
	}, carts)
}
