// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// cart is an entity that counts.
type cart struct {
	Items int
	Notes []int
	key   string      `place:"-"`
	where banyan.Atom `place:"-"`
	token uint64      `place:"-"`
	bulk  []byte      `place:"-"`
}

func newCart(ctx context.Context, self *banyan.Self) (*cart, error) {
	key := place.Key(self)
	switch {
	case strings.HasPrefix(key, "broken"):
		return nil, errors.New("no such customer")
	case strings.HasPrefix(key, "slow"):
		<-ctx.Done()
		return nil, ctx.Err()
	}
	c := &cart{key: key, where: self.Node().Name(), token: place.Token(self).Value()}
	if strings.HasPrefix(key, "large") {
		c.bulk = make([]byte, 1<<20)
	}
	return c, nil
}

type addItems struct{ N int }

type filled struct {
	Key   string
	Items int
	Where banyan.Atom
	Token uint64
}

func (m addItems) Call(c *cart, _ *banyan.Self) (filled, error) {
	c.Items += m.N
	return filled{c.key, c.Items, c.where, c.token}, nil
}

// addLater adds when its time has come.
type addLater struct {
	N     int
	After time.Duration
}

func (m addLater) Call(_ *cart, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, fmt.Sprint("add ", m.N), time.Now().Add(m.After), addNow{m.N})
}

type addNow struct{ N int }

func (m addNow) Cast(c *cart, _ *banyan.Self) error {
	c.Items += m.N
	return nil
}

func init() {
	banyan.RegisterCall[addItems]("add items")
	banyan.RegisterCall[addLater]("add later")
	banyan.RegisterType[filled]("filled")
	place.RegisterReminder[addNow]("add now")
}

func (s *shop) add(from string, k *place.Kind[*cart], key string, n int) filled {
	s.t.Helper()
	f, err := banyan.Call(s.ctx(from), k.Of(key), addItems{n}, banyan.Timeout(20*time.Second))
	if err != nil {
		s.t.Errorf("%s from %s: %v", key, from, err)
	}
	return f
}

// Each key has one process, on nodes that share the keys out evenly. When a node dies its entities are back
// elsewhere, with what they answered and higher tokens.
func TestEntitiesSurviveTheirNode(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(12))
	withShop(t, 3, func(s *shop) {
		before := map[string]filled{}
		on := map[banyan.Atom]int{}
		for i := range 60 {
			key := fmt.Sprint("user-", i)
			for j, n := range three {
				f := s.add(n, carts, key, 1)
				if f.Items != j+1 || f.Key != key || f.Token == 0 {
					t.Fatalf("%s from %s: %+v", key, n, f)
				}
				before[key] = f
			}
			on[before[key].Where]++
		}
		for _, n := range three {
			if on[banyan.Atom(n)] < 5 {
				t.Errorf("the keys are on %v", on)
			}
		}
		s.Kill(0)
		for key, b := range before {
			f := s.add("n1@sim", carts, key, 1)
			if f.Items != b.Items+1 || f.Where == "n0@sim" {
				t.Errorf("%s was %+v, and is %+v", key, b, f)
			}
			if b.Where == "n0@sim" && f.Token <= b.Token || b.Where != "n0@sim" && f != (filled{key, b.Items + 1, b.Where, b.Token}) {
				t.Errorf("%s was %+v, and is %+v", key, b, f)
			}
		}
		s.nodeReturns(carts, before)
	}, carts)
}

// nodeReturns starts a node again that was killed: it gets its part of the shards, and no entity loses anything.
func (s *shop) nodeReturns(carts *place.Kind[*cart], before map[string]filled) {
	must(s.t, s.Restart(0))
	pass(15 * time.Second)
	on := map[banyan.Atom]int{}
	for _, p := range s.node("n0@sim").Placer.List() {
		if strings.HasPrefix(p.Name, "cart/shard/") {
			on[p.Node]++
		}
	}
	for _, n := range three {
		if on[banyan.Atom(n)] != 4 {
			s.t.Errorf("shards are on %v", on)
		}
	}
	for key, b := range before {
		if f := s.add("n0@sim", carts, key, 0); f.Items != b.Items+1 || f.Token < b.Token {
			s.t.Errorf("%s was %+v, and is %+v", key, b, f)
		}
	}
}

// One that has nothing to do ends, and goes on with its next message, or when it is to be reminded.
func TestEntitiesSleep(t *testing.T) {
	needs.Time(t)
	carts := place.Entities("cart", newCart, place.Saved(), place.Shards(3), place.Idle(10*time.Second))
	withShop(t, 3, func(s *shop) {
		awake := func() (list []string) {
			for _, n := range three {
				s.Sim.Node(n).Processes(func(i banyan.ProcessInfo) bool {
					for _, name := range i.Names {
						if k, ok := strings.CutPrefix(string(name), "place/cart:"); ok {
							list = append(list, k)
						}
					}
					return true
				})
			}
			slices.Sort(list)
			return list
		}
		s.add("n0@sim", carts, "a", 1)
		s.add("n0@sim", carts, "b", 1)
		if _, err := banyan.Call(s.ctx("n1@sim"), carts.Of("b"), addLater{5, time.Minute}); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(awake()); got != "[a b]" {
			t.Error(got)
		}
		pass(30 * time.Second)
		if got := awake(); len(got) != 0 {
			t.Error("awake:", got)
		}
		if f := s.add("n2@sim", carts, "a", 1); f.Items != 2 {
			t.Errorf("%+v", f)
		}
		pass(31 * time.Second)
		if got := fmt.Sprint(awake()); got != "[b]" {
			t.Error("to be reminded:", got)
		}
		pass(30 * time.Second)
		if f := s.add("n2@sim", carts, "b", 0); f.Items != 6 {
			t.Errorf("%+v", f)
		}
		pass(3 * time.Minute)
		if f := s.add("n2@sim", carts, "b", 0); f.Items != 6 {
			t.Errorf("reminded twice: %+v", f)
		}
	}, carts)
}

// What does not start, or takes long, holds up nobody else.
func TestEntityThatDoesNotStart(t *testing.T) {
	carts := place.Entities("cart", newCart, place.Unsaved(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n0@sim")
		go func() { _, _ = banyan.Call(ctx, carts.Of("slow"), addItems{1}, banyan.Timeout(time.Second)) }()
		pass(100 * time.Millisecond)
		for range 3 {
			_, err := banyan.Call(ctx, carts.Of("broken"), addItems{1})
			if !errors.Is(err, banyan.ErrNotDelivered) || !strings.Contains(fmt.Sprint(err), "no such customer") {
				t.Error(err)
			}
		}
		if f := s.add("n0@sim", carts, "good", 1); f.Items != 1 {
			t.Errorf("%+v", f)
		}
		for _, key := range []string{"", strings.Repeat("x", 201), "\xff"} {
			if _, err := banyan.Call(ctx, carts.Of(key), addItems{1}); err == nil || !strings.Contains(err.Error(), "UTF-8") {
				t.Errorf("%q: %v", key, err)
			}
		}
	}, carts)
}
