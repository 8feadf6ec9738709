// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// lateOne writes a number down, or ends the entity: in order, or by a crash.
type lateOne struct {
	N   int
	End string
}

func (m lateOne) Cast(c *cart, _ *banyan.Self) error {
	switch m.End {
	case "order":
		return banyan.ErrShutdown
	case "crash":
		panic("it cannot be handled")
	}
	c.Notes = append(c.Notes, m.N)
	return nil
}

func init() { banyan.RegisterCast[lateOne]("late one") }

// TestLateNotesOfOneThatEnds: notes that are sent after their entity count as one each. When one of them ends the
// entity, those behind it are for its next process; so they are when one crashes it.
func TestLateNotesOfOneThatEnds(t *testing.T) {
	needs.Time(t)
	slow := func(ctx context.Context, self *banyan.Self) (*cart, error) {
		take(self, 50*time.Millisecond)
		return newCart(ctx, self)
	}
	carts := place.Entities("cart", slow, place.Saved(newCabinet()), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		for how, want := range map[string]string{"order": "[1 2 4 5]", "crash": "[1 2 4 5]"} {
			where := s.add("n0@sim", carts, how, 1).Where
			ctx := s.ctx(string(other(where)))
			ref, err := carts.Of(how).Resolve(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for i, end := range []string{"order", "", "", how, "", ""} {
				if i == 1 || i == 2 {
					pass(10 * time.Millisecond) // it ends; then it starts for the first late one
				}
				if err := banyan.Cast(ctx, ref, lateOne{i, end}); err != nil {
					t.Fatal(err)
				}
			}
			pass(5 * time.Second)
			if got := s.notes("n0@sim", carts, how); got != want {
				t.Errorf("%s: %s, want %s", how, got, want)
			}
		}
	}, carts)
}

// TestHastySenderOfNotes: whoever has no time to wait for the node where an entity was does not make that one silent
// for others, whose notes stay in order.
func TestHastySenderOfNotes(t *testing.T) {
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n2@sim")
		if s.add("n0@sim", carts, "a", 1).Where != "n1@sim" {
			if err := carts.Move(ctx, 0, "n1@sim"); err != nil {
				t.Fatal(err)
			}
		}
		for _, key := range []string{"hasty", "a"} {
			if err := banyan.Cast(ctx, carts.Of(key), lateOne{N: 0}); err != nil {
				t.Fatal(err)
			}
		}
		ref, err := carts.Of("a").Resolve(ctx)
		if err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		s.Sim.Delay("n2@sim", "n1@sim", 300*time.Millisecond, 300*time.Millisecond)
		if err := banyan.Cast(ctx, ref, lateOne{N: 1}); err != nil {
			t.Fatal(err)
		}
		if err := carts.Move(s.ctx("n0@sim"), 0, "n0@sim"); err != nil {
			t.Fatal(err)
		}
		pass(20 * time.Millisecond) // all have heard of it
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_ = banyan.Cast(short, carts.Of("hasty"), lateOne{N: 1}) // it may be late
		if err := banyan.Cast(ctx, carts.Of("a"), lateOne{N: 2}); err != nil {
			t.Fatal(err)
		}
		pass(5 * time.Second)
		if got := s.notes("n0@sim", carts, "a"); got != "[0 1 2]" {
			t.Error(got)
		}
	}, carts)
}
