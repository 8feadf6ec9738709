// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// TestStateTravels: a state that comes with the place is the one that was answered, and so is what the next process
// reads, whether anything was saved in between or not.
func TestStateTravels(t *testing.T) {
	to := place.Singleton("purse", newTill, place.Saved())
	withShop(t, 3, func(s *shop) {
		want := 0
		pay := func(n int, node banyan.Atom) {
			t.Helper()
			want += n
			id := 2
			if n != 0 {
				id = want + 100
			}
			r, err := banyan.Call(s.ctx("n0@sim"), to, pay{n, id}, banyan.Timeout(5*time.Second))
			if err != nil || r.Money != want || node != "" && r.Where != node {
				t.Fatalf("%+v, want %d on %s: %v", r, want, node, err)
			}
		}
		move := func(node banyan.Atom) {
			t.Helper()
			if err := place.At("n0@sim").Move(s.ctx("n0@sim"), "purse", node); err != nil {
				t.Fatal(err)
			}
		}
		restart := func() {
			t.Helper()
			if err := banyan.Cast(s.ctx("n1@sim"), to, crash{}); err != nil {
				t.Fatal(err)
			}
			pass(100 * time.Millisecond)
		}
		pay(5, "")
		for _, node := range []banyan.Atom{"n0@sim", "n1@sim", "n2@sim"} {
			move(node) // nothing is saved in between
		}
		pay(1, "n2@sim")
		move("n0@sim")
		move("n1@sim")
		restart()
		pay(2, "n1@sim")
		move("n2@sim")
		s.Sim.Kill("n2@sim")
		pass(3 * time.Second)
		pay(4, "")
	}, to)
}

// TestDrainWithoutTakers: a node that drains does not wait for nodes that take no part in what it has.
func TestDrainWithoutTakers(t *testing.T) {
	needs.Time(t)
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(3)))
	withShop(t, 3, func(s *shop) {
		for _, name := range three[1:] {
			s.node(name).Placer.Close()
		}
		pass(time.Second)
		if _, err := s.pay("n0@sim", drawer, 1); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(s.On(0), 20*time.Second)
		defer cancel()
		began := time.Now()
		if err := s.node("n0@sim").Cluster.Quiesce(ctx); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	}, drawer, tree)
}
