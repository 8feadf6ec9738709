// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type oldCart struct{ Items int }

type newCart struct {
	Items  int
	Coupon string
}

type oldReceipt struct {
	Items int
	Build string
}

type newReceipt oldReceipt

type oldAdd struct{ N int }

func (m oldAdd) Call(c *oldCart, _ *banyan.Self) (oldReceipt, error) {
	c.Items += m.N
	return oldReceipt{c.Items, "old"}, nil
}

type newAdd struct{ N int }

func (m newAdd) Call(c *newCart, _ *banyan.Self) (newReceipt, error) {
	c.Items += m.N
	return newReceipt{c.Items, "new"}, nil
}

// setCoupon exists only in the new build.
type setCoupon struct{ Code string }

func (m setCoupon) Call(c *newCart, _ *banyan.Self) (bool, error) {
	c.Coupon = m.Code
	return true, nil
}

// falseRead claims to be read-only, but changes the state.
type falseRead struct{}

func (falseRead) ReadOnly() bool { return true }

func (falseRead) Call(c *newCart, _ *banyan.Self) (int, error) {
	c.Items++
	return c.Items, nil
}

func init() {
	banyan.RegisterCall[oldAdd]("add")
	banyan.RegisterCall[newAdd]("add")
	banyan.RegisterCall[falseRead]("false_read")
	banyan.RegisterCall[setCoupon]("set_coupon")
	banyan.RegisterType[oldReceipt]("receipt")
	banyan.RegisterType[newReceipt]("receipt")
}

func declare[S any](shards int) *place.Kind[*S] {
	start := func(context.Context, *banyan.Self) (*S, error) { return new(S), nil }
	return place.Entities("cart", start, place.Transactional(), place.Shards(shards))
}

const key = "user-42"

// shop has two builds of a kind, and counts the items that the cart of key must have.
type shop struct {
	t     *testing.T
	old   *place.Kind[*oldCart]
	new   *place.Kind[*newCart]
	items int
	*servicetest.Cluster
}

// runShop starts nodes with the old build.
func runShop(t *testing.T, nodes int, f func(*shop)) {
	s := &shop{t: t, old: declare[oldCart](8), new: declare[newCart](8)}
	servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
		s.Cluster = c
		f(s)
	}, s.old)
}

func (s *shop) update(node int, build place.Placed) {
	s.t.Helper()
	if err := s.Update(node, build); err != nil {
		s.t.Error(err)
	}
}

// addOld adds an item through a node of the old build. wantBuild is the build that must handle it; "" means either.
func (s *shop) addOld(node int, wantBuild string) {
	s.t.Helper()
	r, err := banyan.Call(s.On(node), s.old.Of(key), oldAdd{1})
	s.check(r, err, wantBuild)
}

func (s *shop) addNew(node int, wantBuild string) {
	s.t.Helper()
	r, err := banyan.Call(s.On(node), s.new.Of(key), newAdd{1})
	s.check(oldReceipt(r), err, wantBuild)
}

func (s *shop) check(r oldReceipt, err error, wantBuild string) {
	s.t.Helper()
	s.items++
	if err != nil || r.Items != s.items || wantBuild != "" && r.Build != wantBuild {
		s.t.Errorf("add returned %+v, %v; want %d items from build %q", r, err, s.items, wantBuild)
	}
}

func forSizes(t *testing.T, sizes []int, f func(s *shop, nodes int)) {
	for _, nodes := range sizes {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) { runShop(t, nodes, func(s *shop) { f(s, nodes) }) })
	}
}

func startOldCart(context.Context, *banyan.Self) (*oldCart, error) { return &oldCart{}, nil }

func startNewCart(context.Context, *banyan.Self) (*newCart, error) { return &newCart{}, nil }

// TestCanary is the example in docs/testing.md.
func TestCanary(t *testing.T) {
	needs.Time(t)
	oldCarts := place.Entities("cart", startOldCart)
	newCarts := place.Entities("cart", startNewCart)

	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), oldCarts.Of("user-42"), oldAdd{1}); err != nil {
			t.Error(err)
		}
		if err := c.Update(0, newCarts); err != nil { // node 0 is a canary
			t.Error(err)
		}
		c.Move(newCarts, "user-42", 0) // the new build now runs this key
		if _, err := banyan.Call(c.On(0), newCarts.Of("user-42"), newAdd{1}); err != nil {
			t.Error(err)
		}
		if err := c.Update(0, oldCarts); err != nil { // roll back
			t.Error(err)
		}
		if r, err := banyan.Call(c.On(0), oldCarts.Of("user-42"), oldAdd{1}); err != nil || r.Items != 3 {
			t.Errorf("after the rollback: %+v, %v", r, err)
		}
	}, oldCarts)
}

func TestRollingUpdateAndRollback(t *testing.T) {
	needs.Time(t)
	forSizes(t, []int{1, 2, 3}, func(s *shop, nodes int) {
		s.addOld(0, "old")
		for i := range nodes {
			s.update(i, s.new)
			s.addNew(i, "")
		}
		s.update(0, s.new)
		s.addNew(0, "new")
		for i := range nodes {
			s.update(i, s.old)
			s.addOld(i, "")
		}
		s.addOld(0, "old")
	})
}

// A full rolling update of five nodes takes seconds of CPU time, so this test updates only the node that has the key.
func TestUpdateOneOfFiveNodes(t *testing.T) {
	needs.Time(t)
	runShop(t, 5, func(s *shop) {
		s.Move(s.old, key, 4)
		s.addOld(0, "old")
		s.update(4, s.new)
		s.Move(s.new, key, 4)
		s.addOld(0, "new")
		s.update(4, s.old)
		s.addOld(4, "old")
	})
}

func TestCallsCrossBuilds(t *testing.T) {
	needs.Time(t)
	runShop(t, 3, func(s *shop) {
		s.update(0, s.new)
		s.Move(s.new, key, 0)
		s.Pass(20 * time.Second) // the balancer is paused while builds differ
		if a, b := s.Where(s.old, key), s.Where(s.new, key); a != 0 || b != 0 {
			t.Errorf("the key is on node %d or %d, want 0", a, b)
		}
		s.addOld(1, "new")
		s.addNew(0, "new")
		s.Move(s.old, key, 2)
		if at := s.Where(s.new, key); at != 2 {
			t.Errorf("the key is on node %d, want 2", at)
		}
		s.addNew(0, "old")
		s.addOld(1, "old")
		if _, err := banyan.Call(s.On(0), s.new.Of(key), setCoupon{"x"}); !errors.Is(err, banyan.ErrNotUnderstood) {
			t.Errorf("a message that the old build lacks returned %v", err)
		}
	})
}

func TestUpdateRefused(t *testing.T) {
	needs.Time(t)
	forSizes(t, []int{1, 3}, func(s *shop, nodes int) {
		s.addOld(0, "old")
		for range 2 {
			if err := s.Update(0, declare[newCart](16)); err == nil || !strings.Contains(err.Error(), "Shards is 16") {
				s.t.Errorf("Update returned %v, want a refusal", err)
			}
			if _, err := banyan.Call(s.On(0), s.old.Of(key), oldAdd{1}); err == nil {
				s.t.Error("the refused node serves calls")
			}
			if nodes > 1 {
				s.addOld(1, "old")
			}
		}
		s.update(0, s.new)
		s.Move(s.new, key, 0)
		s.addNew(0, "new")
		if s.Update(0, declare[newCart](16)) == nil { // the test returns with the node down
			s.t.Error("Update accepted another number of shards")
		}
	})
}

func TestUpdateKilledNode(t *testing.T) {
	needs.Time(t)
	forSizes(t, []int{1, 3}, func(s *shop, _ int) {
		powerOff := func(int) { s.Sim.PowerOff("n0@sim") }
		for _, kill := range []func(int){s.Kill, powerOff} {
			s.Move(s.old, key, 0)
			s.addOld(0, "old")
			kill(0)
			s.update(0, s.old)
			s.addOld(0, "old")
		}
	})
}

func TestUpdateWithoutQuorum(t *testing.T) {
	needs.Time(t)
	runShop(t, 3, func(s *shop) {
		s.addOld(0, "old")
		for i := range 3 {
			s.Kill(i)
		}
		if err := s.Update(0, s.new); !errors.Is(err, db.ErrNoQuorum) {
			t.Errorf("Update of one node of three returned %v, want ErrNoQuorum", err)
			return
		}
		var work sync.WaitGroup
		for i := range 3 {
			work.Go(func() { s.update(i, s.new) })
		}
		work.Wait()
		s.addNew(1, "new")
	})
}

// An update is graceful: calls through another node continue, and each is handled once.
func TestUpdateUnderLoad(t *testing.T) {
	needs.Time(t)
	runShop(t, 3, func(s *shop) {
		s.Move(s.old, key, 0)
		var work sync.WaitGroup
		work.Go(func() {
			for range 40 {
				s.addOld(1, "")
				s.Pass(50 * time.Millisecond)
			}
		})
		s.update(0, s.new)
		work.Wait()
		var backup bytes.Buffer
		if err := s.Service(0).DB.Backup(s.On(0), &backup); err != nil || !bytes.Contains(backup.Bytes(), []byte(key)) {
			t.Errorf("the backup of an updated node has %d bytes without the key, %v", backup.Len(), err)
		}
	})
}

// TestFailures runs tests that must fail in a child process, and checks how they fail.
func TestFailures(t *testing.T) {
	needs.Time(t)
	const variable = "SERVICETEST_FAILURE"
	for name, c := range map[string]struct {
		run  func(*testing.T)
		want string
	}{
		"refused": {func(t *testing.T) {
			servicetest.Run(t, 3, func(*servicetest.Cluster) { panic("f was called") }, declare[oldCart](8), declare[newCart](8))
		}, `start node 0: place: start on n0@sim: "cart" is declared twice`},
		"strict": {func(t *testing.T) {
			runShop(t, 1, func(s *shop) {
				s.update(0, s.new)
				_, _ = banyan.Call(s.On(0), s.new.Of(key), falseRead{}) // the check fails the test
			})
		}, "falseRead"},
		"move": {func(t *testing.T) {
			runShop(t, 1, func(s *shop) { s.Move(s.new, key, 0) })
		}, "pass the declaration of the build that the node runs"},
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(variable) != "" {
				c.run(t)
				return
			}
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFailures$/^"+name+"$", "-test.timeout=1m")
			child.Env = append(os.Environ(), variable+"=1")
			b, err := child.CombinedOutput()
			out := string(b)
			if err == nil || !strings.Contains(out, c.want) || strings.Contains(out, "panic") || strings.Contains(out, "goroutine") {
				t.Errorf("want a clean failure with %q, got %v:\n%s", c.want, err, out)
			}
		})
	}
}
