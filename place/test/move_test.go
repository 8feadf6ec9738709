// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// customers pay into tills from all nodes until stop is called, which gives what they have paid, and how long the
// longest call took. An error is a fault of the test.
func (s *shop) customers(tills []*place.Single[*till]) (stop func() (paid map[string]int, longest time.Duration)) {
	over, end := context.WithCancel(s.On(0))
	var mu sync.Mutex
	paid := map[string]int{}
	var longest time.Duration
	var work sync.WaitGroup
	for i, name := range three {
		for _, to := range tills {
			work.Go(func() {
				for id := 10 + i; over.Err() == nil; id += len(three) {
					began := time.Now()
					_, err := banyan.Call(s.ctx(name), to, pay{1, id}, banyan.Timeout(2*time.Second))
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
			to := place.Singleton("mobile", newTill, policy)
			withShop(t, 3, func(s *shop) {
				first, err := s.pay("n0@sim", to, 0)
				if err != nil {
					t.Fatal(err)
				}
				stop := s.customers([]*place.Single[*till]{to})
				last := first
				for _, node := range []banyan.Atom{"n2@sim", "n0@sim", "n0@sim", "n1@sim"} {
					if err := place.At("n0@sim").Move(s.ctx("n0@sim"), "mobile", node); err != nil {
						t.Error(err)
					}
					r, err := s.pay("n0@sim", to, 0)
					if err != nil || r.Where != node || r.Token < last.Token || r.Token == last.Token && r.Where != last.Where {
						t.Errorf("moved to %s: %+v after %+v, %v", node, r, last, err)
					}
					last = r
				}
				pass(5 * time.Second)
				paid, _ := stop()
				if r, err := s.pay("n0@sim", to, 0); err != nil || r.Where != "n1@sim" || r.Money != paid["mobile"] {
					t.Errorf("%d were paid; %+v, %v", paid["mobile"], r, err)
				}
			}, to)
		})
	}
}

// TestMovesAtOnce: who moves a process while others do has his turn after them.
func TestMovesAtOnce(t *testing.T) {
	needs.Time(t)
	withShop(t, 3, func(s *shop) {
		var work sync.WaitGroup
		for _, from := range three {
			for _, to := range three {
				work.Go(func() {
					if err := place.At(banyan.Atom(from)).Move(s.ctx(from), "drawer", banyan.Atom(to)); err != nil {
						t.Errorf("asked on %s: %v", from, err)
					}
				})
			}
		}
		work.Wait()
		if _, err := s.pay("n0@sim", drawer, 1); err != nil {
			t.Error(err)
		}
	}, drawer)
}

// TestMoveRefused: what cannot be moved is said, and nothing happens to it.
func TestMoveRefused(t *testing.T) {
	needs.Time(t)
	withShop(t, 3, func(s *shop) {
		before, err := s.pay("n0@sim", drawer, 1)
		if err != nil {
			t.Fatal(err)
		}
		other := "n0@sim"
		if before.Where == "n0@sim" {
			other = "n1@sim"
		}
		if err := place.At(banyan.Atom(other)).Move(s.ctx(other), "unknown", before.Where); !errors.Is(err, place.ErrNotStarted) {
			t.Errorf("one that nobody has declared: %v", err)
		}
		if err := s.node(other).Cluster.Quiesce(s.ctx(other)); err != nil {
			t.Error(err)
		}
		if s.node(other).Placer.Ready() == nil {
			t.Error("a node that drains is ready")
		}
		if err := place.At(before.Where).Move(s.ctx(string(before.Where)), "drawer", banyan.Atom(other)); err == nil {
			t.Error("it was moved to a node that drains")
		}
		if after, err := s.pay("n0@sim", drawer, 1); err != nil || after.Where != before.Where || after.Token != before.Token {
			t.Errorf("first %+v, then %+v, %v", before, after, err)
		}
	}, drawer)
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
		{"takeover", []place.Option{place.Takeover()}, "n1@sim"},
		{"failover only", nil, "n2@sim"},
	} {
		t.Run(c.what, func(t *testing.T) {
			to := place.Singleton("erp", newTill, append(c.opts, place.Prefer("n1@sim", "n2@sim"), place.SavedOnMove())...)
			withShop(t, 3, func(s *shop) {
				if r, err := s.pay("n0@sim", to, 5); err != nil || r.Where != "n1@sim" {
					t.Fatalf("at first %+v, %v", r, err)
				}
				stop := s.customers([]*place.Single[*till]{to})
				if err := s.node("n1@sim").Cluster.Quiesce(s.ctx("n1@sim")); err != nil {
					t.Error(err)
				}
				if r, err := s.pay("n0@sim", to, 0); err != nil || r.Where != "n2@sim" {
					t.Errorf("after a drain %+v, %v", r, err)
				}
				if err := s.node("n1@sim").Cluster.Undrain(s.ctx("n1@sim")); err != nil {
					t.Error(err)
				}
				pass(5 * time.Second)
				r, err := s.pay("n0@sim", to, 0)
				if err != nil || r.Where != c.want {
					t.Errorf("then %+v, %v", r, err)
				}
				if err := place.At("n0@sim").Move(s.ctx("n0@sim"), "erp", "n0@sim"); err != nil {
					t.Error(err)
				}
				pass(5 * time.Second)
				paid, _ := stop()
				if r, err := s.pay("n0@sim", to, 0); err != nil || r.Where != "n0@sim" || r.Money != paid["erp"]+5 {
					t.Errorf("moved by hand: %+v of %d, %v", r, paid["erp"], err)
				}
			}, to)
		})
	}
}

// TestDrainOfMany: a node with many singletons drains: all go elsewhere, soon, and no call fails.
func TestDrainOfMany(t *testing.T) {
	needs.Time(t)
	var tills []*place.Single[*till]
	var placed []place.Placed
	for i := range 20 {
		to := place.Singleton(fmt.Sprint("till", i), newTill, place.Saved(), place.Prefer("n1@sim"))
		tills, placed = append(tills, to), append(placed, to)
	}
	withShop(t, 3, func(s *shop) {
		stop := s.customers(tills)
		pass(time.Second)
		if err := s.node("n1@sim").Cluster.Quiesce(s.ctx("n1@sim")); err != nil {
			t.Error(err)
		}
		on := map[banyan.Atom]int{}
		for _, p := range s.node("n1@sim").Placer.List() {
			on[p.Node]++
		}
		if on["n0@sim"]+on["n2@sim"] != len(tills) || on["n0@sim"] == 0 || on["n2@sim"] == 0 {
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
	}, place.Bundle(placed...))
}
