// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// TestStateTravels: a state that comes with the place is the one that was answered, and so is what the next process
// reads, whether anything was saved in between or not.
func TestStateTravels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := place.Singleton("purse", newTill, place.Saved())
		s := open(t, to)
		want := 0
		pay := func(n int, node banyan.Atom) {
			t.Helper()
			want += n
			id := 2
			if n != 0 {
				id = want + 100
			}
			r, err := banyan.Call(s.sim.Node("n1@sim").Context(t.Context()), to, pay{n, id}, banyan.Timeout(5*time.Second))
			if err != nil || r.Money != want || node != "" && r.Where != node {
				t.Fatalf("%+v, want %d on %s: %v", r, want, node, err)
			}
		}
		move := func(node banyan.Atom) {
			t.Helper()
			if err := place.At("n1@sim").Move(s.ctx("n1@sim"), "purse", node); err != nil {
				t.Fatal(err)
			}
		}
		restart := func() {
			t.Helper()
			if err := banyan.Cast(s.sim.Node("n2@sim").Context(t.Context()), to, crash{}); err != nil {
				t.Fatal(err)
			}
			pass(100 * time.Millisecond)
		}
		pay(5, "")
		for _, node := range []banyan.Atom{"n1@sim", "n2@sim", "n3@sim"} {
			move(node) // nothing is saved in between
		}
		pay(1, "n3@sim")
		move("n1@sim")
		move("n2@sim")
		restart()
		pay(2, "n2@sim")
		move("n3@sim")
		s.sim.Kill("n3@sim")
		pass(3 * time.Second)
		pay(4, "")
	})
}

// TestDrainWithoutTakers: a node that drains does not wait for nodes that take no part in what it has.
func TestDrainWithoutTakers(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(3)))
		s := open(t, drawer, tree)
		for _, name := range three[1:] {
			s.placers[name].Close()
		}
		pass(time.Second)
		if _, err := s.pay("n1@sim", drawer, 1); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		began := time.Now()
		if err := s.members["n1@sim"].Quiesce(ctx); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
