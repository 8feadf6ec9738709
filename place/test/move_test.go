// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// customers pay into tills from all nodes until stop is called, which gives what they have paid, and how long the
// longest call took. An error is a fault of the test.
func (s *shop) customers(tills []*place.Single[*till]) (stop func() (paid map[string]int, longest time.Duration)) {
	over, end := context.WithCancel(s.t.Context())
	var mu sync.Mutex
	paid := map[string]int{}
	var longest time.Duration
	var work sync.WaitGroup
	for i, name := range three {
		for _, to := range tills {
			work.Go(func() {
				for id := 10 + i; over.Err() == nil; id += len(three) {
					began := time.Now()
					_, err := banyan.Call(s.sim.Node(name).Context(s.t.Context()), to, pay{1, id}, banyan.Timeout(2*time.Second))
					if err != nil {
						s.t.Errorf("%s to %s: %v", name, to.Name(), err)
						return
					}
					mu.Lock()
					paid[to.Name()]++
					longest = max(longest, time.Since(began))
					mu.Unlock()
					pass(20 * time.Millisecond)
				}
			})
		}
	}
	return func() (map[string]int, time.Duration) {
		end()
		work.Wait()
		return paid, longest
	}
}

// TestMove: a process that is moved stops first, takes its state along, and stays. None of its callers hears of it.
func TestMove(t *testing.T) {
	needs.Time(t)
	for name, policy := range map[string]place.Option{
		"saved": place.Saved(), "on move": place.SavedOnMove(), "every minute": place.SavedEvery(time.Minute),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to := place.Singleton("mobile", newTill, policy)
				s := open(t, to)
				first, err := s.pay("n1@sim", to, 0)
				if err != nil {
					t.Fatal(err)
				}
				stop := s.customers([]*place.Single[*till]{to})
				last := first
				for _, node := range []banyan.Atom{"n3@sim", "n1@sim", "n1@sim", "n2@sim"} {
					//lint:ignore SA1019 the deprecated method must keep working
					if err := s.placers["n1@sim"].Move(t.Context(), "mobile", node); err != nil {
						t.Error(err)
					}
					r, err := s.pay("n1@sim", to, 0)
					if err != nil || r.Where != node || r.Token < last.Token || r.Token == last.Token && r.Where != last.Where {
						t.Errorf("moved to %s: %+v after %+v, %v", node, r, last, err)
					}
					last = r
				}
				pass(5 * time.Second)
				paid, _ := stop()
				if r, err := s.pay("n1@sim", to, 0); err != nil || r.Where != "n2@sim" || r.Money != paid["mobile"] {
					t.Errorf("%d were paid; %+v, %v", paid["mobile"], r, err)
				}
			})
		})
	}
}

// TestMovesAtOnce: who moves a process while others do has his turn after them.
func TestMovesAtOnce(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		s := open(t, drawer)
		var work sync.WaitGroup
		for _, from := range three {
			for _, to := range three {
				work.Go(func() {
					//lint:ignore SA1019 the deprecated method must keep working
					if err := s.placers[from].Move(t.Context(), "drawer", banyan.Atom(to)); err != nil {
						t.Errorf("asked on %s: %v", from, err)
					}
				})
			}
		}
		work.Wait()
		if _, err := s.pay("n1@sim", drawer, 1); err != nil {
			t.Error(err)
		}
	})
}

// TestMoveRefused: what cannot be moved is said, and nothing happens to it.
func TestMoveRefused(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		s := open(t, drawer)
		before, err := s.pay("n1@sim", drawer, 1)
		if err != nil {
			t.Fatal(err)
		}
		other := "n1@sim"
		if before.Where == "n1@sim" {
			other = "n2@sim"
		}
		//lint:ignore SA1019 the deprecated method must keep working
		if err := s.placers[other].Move(t.Context(), "unknown", before.Where); !errors.Is(err, place.ErrNotStarted) {
			t.Errorf("one that nobody has declared: %v", err)
		}
		if err := s.members[other].Quiesce(t.Context()); err != nil {
			t.Error(err)
		}
		if s.placers[other].Ready() == nil {
			t.Error("a node that drains is ready")
		}
		//lint:ignore SA1019 the deprecated method must keep working
		if err := s.placers[string(before.Where)].Move(t.Context(), "drawer", banyan.Atom(other)); err == nil {
			t.Error("it was moved to a node that drains")
		}
		if after, err := s.pay("n1@sim", drawer, 1); err != nil || after.Where != before.Where || after.Token != before.Token {
			t.Errorf("first %+v, then %+v, %v", before, after, err)
		}
	})
}

// TestTakeover: a preferred node that comes back has the process again, with its state; without Takeover it has not.
// What was moved by hand stays.
func TestTakeover(t *testing.T) {
	needs.Time(t)
	for _, c := range []struct {
		what string
		opts []place.Option
		want banyan.Atom
	}{
		{"takeover", []place.Option{place.Takeover()}, "n2@sim"},
		{"failover only", nil, "n3@sim"},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to := place.Singleton("erp", newTill, append(c.opts, place.Prefer("n2@sim", "n3@sim"), place.SavedOnMove())...)
				s := open(t, to)
				if r, err := s.pay("n1@sim", to, 5); err != nil || r.Where != "n2@sim" {
					t.Fatalf("at first %+v, %v", r, err)
				}
				stop := s.customers([]*place.Single[*till]{to})
				if err := s.members["n2@sim"].Quiesce(t.Context()); err != nil {
					t.Error(err)
				}
				if r, err := s.pay("n1@sim", to, 0); err != nil || r.Where != "n3@sim" {
					t.Errorf("after a drain %+v, %v", r, err)
				}
				if err := s.members["n2@sim"].Undrain(t.Context()); err != nil {
					t.Error(err)
				}
				pass(5 * time.Second)
				r, err := s.pay("n1@sim", to, 0)
				if err != nil || r.Where != c.want {
					t.Errorf("then %+v, %v", r, err)
				}
				//lint:ignore SA1019 the deprecated method must keep working
				if err := s.placers["n1@sim"].Move(t.Context(), "erp", "n1@sim"); err != nil {
					t.Error(err)
				}
				pass(5 * time.Second)
				paid, _ := stop()
				if r, err := s.pay("n1@sim", to, 0); err != nil || r.Where != "n1@sim" || r.Money != paid["erp"]+5 {
					t.Errorf("moved by hand: %+v of %d, %v", r, paid["erp"], err)
				}
			})
		})
	}
}

// TestDrainOfMany: a node with many singletons drains: all go elsewhere, soon, and no call fails.
func TestDrainOfMany(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		var tills []*place.Single[*till]
		var placed []place.Placed
		for i := range 20 {
			to := place.Singleton(fmt.Sprint("till", i), newTill, place.Saved(), place.Prefer("n2@sim"))
			tills, placed = append(tills, to), append(placed, to)
		}
		s := open(t, placed...)
		stop := s.customers(tills)
		pass(time.Second)
		if err := s.members["n2@sim"].Quiesce(t.Context()); err != nil {
			t.Error(err)
		}
		on := map[banyan.Atom]int{}
		for _, p := range s.placers["n2@sim"].List() {
			on[p.Node]++
		}
		if on["n1@sim"]+on["n3@sim"] != len(tills) || on["n1@sim"] == 0 || on["n3@sim"] == 0 {
			t.Errorf("after the drain they are on %v", on)
		}
		pass(time.Second)
		paid, longest := stop()
		if longest > 100*time.Millisecond {
			t.Errorf("a call took %v", longest)
		}
		for name, n := range paid {
			if n < 50 {
				t.Errorf("%s was paid %d times", name, n)
			}
		}
	})
}
