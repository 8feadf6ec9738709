// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// till is a server whose money must not get lost, nor be in two tills.
type till struct {
	Money int
	Last  int         // the last payment: one that comes twice counts once
	where banyan.Atom `place:"-"`
	token uint64      `place:"-"`
}

func newTill(_ context.Context, self *banyan.Self) (*till, error) {
	t := place.Token(self)
	if !t.Valid() {
		return nil, errors.New("a till without a valid token")
	}
	return &till{where: self.Node().Name(), token: t.Value()}, nil
}

type pay struct{ N, ID int }

type receipt struct {
	Money int
	Where banyan.Atom
	Token uint64
}

func (m pay) Call(t *till, _ *banyan.Self) (receipt, error) {
	if m.ID != t.Last {
		t.Money += m.N
		t.Last = m.ID
	}
	return receipt{t.Money, t.where, t.token}, nil
}

type crash struct{}

func (crash) Cast(*till, *banyan.Self) error { return errors.New("the drawer is stuck") }

func init() {
	banyan.RegisterCall[pay]("pay")
	banyan.RegisterCast[crash]("crash")
	banyan.RegisterType[receipt]("receipt")
}

// pay calls the till from a node.
func (s *shop) pay(from string, to *place.Single[*till], n int) (receipt, error) {
	return banyan.Call(s.ctx(from), to, pay{n, 1}, banyan.Timeout(10*time.Second))
}

// payAtLast goes on as one does whose payment must arrive: a call that was on its way to a lost node may have been
// handled, and is not sent again by itself.
func (s *shop) payAtLast(from string, to *place.Single[*till], n int) (r receipt, err error) {
	for range 50 {
		r, err = banyan.Call(s.ctx(from), to, pay{n, 2}, banyan.Timeout(200*time.Millisecond))
		if !errors.Is(err, banyan.ErrDied) && !errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, banyan.ErrNotDelivered) {
			break
		}
	}
	return r, err
}

// TestSingletonComesBack: whatever ends the node or the process, it is somewhere else or here again, with its state
// and a higher token.
func TestSingletonComesBack(t *testing.T) {
	needs.Time(t)
	for _, c := range []struct {
		what  string
		do    func(s *shop, node string)
		moves bool
		most  time.Duration
	}{
		{"crash", func(s *shop, _ string) {
			if err := banyan.Cast(s.ctx("n1@sim"), drawer, crash{}); err != nil {
				s.t.Error(err)
			}
		}, false, 100 * time.Millisecond},
		{"kill", func(s *shop, node string) { s.Sim.Kill(node) }, true, 2500 * time.Millisecond},
		{"cut off", func(s *shop, node string) { s.Sim.Isolate(node) }, true, 2500 * time.Millisecond},
		{"drain", func(s *shop, node string) {
			if err := s.node(node).Cluster.Quiesce(s.ctx(node)); err != nil {
				s.t.Error(err)
			}
		}, true, 100 * time.Millisecond},
	} {
		t.Run(c.what, func(t *testing.T) {
			withShop(t, 3, func(s *shop) {
				before, err := s.pay("n0@sim", drawer, 5)
				if err != nil {
					t.Fatal(err)
				}
				other := "n0@sim"
				if before.Where == "n0@sim" {
					other = "n1@sim"
				}
				c.do(s, string(before.Where))
				began := time.Now()
				after, err := s.payAtLast(other, drawer, 2)
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > c.most {
					t.Errorf("it was away for %v", took)
				}
				if after.Money != 7 {
					t.Errorf("%d in the till, want 7", after.Money)
				}
				if moved := after.Where != before.Where; moved != c.moves || after.Token < before.Token || moved && after.Token == before.Token {
					t.Errorf("first %+v, then %+v", before, after)
				}
			}, drawer)
		})
	}
}

var drawer = place.Singleton("drawer", newTill, place.Saved())

// TestSingletonsAreSpread: many go to all nodes; a node that joins takes none away.
func TestSingletonsAreSpread(t *testing.T) {
	needs.Time(t)
	var tills []*place.Single[*till]
	var placed []place.Placed
	for i := range 12 {
		s := place.Singleton(fmt.Sprint("till", i), newTill, place.Unsaved())
		tills, placed = append(tills, s), append(placed, s)
	}
	withShop(t, 3, func(s *shop) {
		on := map[banyan.Atom]int{}
		for _, to := range tills {
			r, err := s.pay("n0@sim", to, 1)
			if err != nil {
				t.Fatal(err)
			}
			on[r.Where]++
		}
		if len(on) < 2 {
			t.Errorf("they are all in one place: %v", on)
		}
		if list := s.node("n2@sim").Placer.List(); len(list) != 12 || list[0].Node == "" || len(list[0].Next) != 3 {
			t.Errorf("the list says %+v", list)
		}
	}, place.Bundle(placed...))
}

// TestCallToNowhere: what cannot be reached is said at the deadline, as an error that is safe to answer by asking
// again.
func TestCallToNowhere(t *testing.T) {
	other := place.Singleton("other", newTill, place.Unsaved())
	withShop(t, 3, func(s *shop) {
		if _, err := s.pay("n0@sim", other, 1); !errors.Is(err, place.ErrNotStarted) {
			t.Errorf("one that was not declared: %v", err)
		}
		r, err := s.pay("n0@sim", drawer, 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range three {
			if n != string(r.Where) {
				s.Sim.Isolate(n)
			}
		}
		if err := s.node(string(r.Where)).Placer.Ready(); err != nil {
			t.Errorf("with a majority it is not ready: %v", err)
		}
		pass(3 * time.Second)
		if s.node(string(r.Where)).Placer.Ready() == nil {
			t.Error("without a majority it is ready")
		}
		began := time.Now()
		_, err = banyan.Call(s.ctx(string(r.Where)), drawer, pay{1, 2}, banyan.Timeout(time.Second))
		if !errors.Is(err, banyan.ErrNotDelivered) && !errors.Is(err, banyan.ErrDied) {
			t.Errorf("without a majority: %v after %v", err, time.Since(began))
		}
		s.Sim.HealAll()
	}, drawer)
}
