// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// fund is the state of the tests of calls, posts and jobs that take effect once.
type fund struct {
	Cents int
	Log   []string

	parked []banyan.Later[statement] `place:"-"`
}

type statement struct {
	Cents int
	At    time.Time
	Notes []string
}

var (
	funds      = place.Entities("fund", zeroState[fund], place.Transactional(), place.Shards(2), place.KeepReceipts(time.Minute), place.MaxAttempts(3))
	savedFunds = place.Entities("saved fund", zeroState[fund], place.Saved(), place.Shards(1), place.MaxAttempts(3))
	reserve    = place.Singleton("reserve", zeroState[fund], place.Transactional())
)

type (
	deposit struct {
		Cents int
		Notes int    // how many the reply has
		Via   string // the key of a fund that gets the same deposit by a nested call
	}
	readFund struct{}
	// park takes effect at once, and is answered by unpark.
	park   struct{ Cents int }
	unpark struct{}
)

func init() {
	banyan.RegisterCall[deposit]("%fund_deposit")
	banyan.RegisterCall[readFund]("%fund_read")
	banyan.RegisterCall[park]("%fund_park")
	banyan.RegisterCall[unpark]("%fund_unpark")
	banyan.RegisterCall[handle[fund]]("%handle")
}

func (m deposit) Call(f *fund, self *banyan.Self) (statement, error) {
	f.Cents += m.Cents
	if f.Cents < 0 {
		return statement{}, fmt.Errorf("%d cents short: %w", -f.Cents, errDeclined)
	}
	if m.Via != "" {
		if _, err := banyan.Call(self, funds.Of(m.Via), deposit{Cents: m.Cents}); err != nil {
			return statement{}, err
		}
	}
	return statement{f.Cents, time.Now().UTC(), strings.Fields(strings.Repeat("note ", m.Notes))}, nil
}

func (readFund) ReadOnly() bool { return true }

func (readFund) Call(f *fund, _ *banyan.Self) (statement, error) {
	return statement{Cents: f.Cents, Notes: f.Log}, nil
}

func (m park) Call(f *fund, self *banyan.Self) (statement, error) {
	f.Cents += m.Cents
	f.parked = append(f.parked, banyan.Defer[statement](self))
	return statement{}, nil
}

func (unpark) Call(f *fund, _ *banyan.Self) (int, error) {
	for _, later := range f.parked {
		_ = later.Reply(statement{Cents: f.Cents}) // the caller may have given up
	}
	n := len(f.parked)
	f.parked = nil
	return n, nil
}

func hasCents(c *servicetest.Cluster, to banyan.Dest[*fund], want int) error {
	s, err := banyan.Call(c.On(0), to, readFund{})
	if err == nil && s.Cents != want {
		err = fmt.Errorf("%d cents, want %d", s.Cents, want)
	}
	return err
}

func crashHolder(t *testing.T, c *servicetest.Cluster, key string) {
	t.Helper()
	node := c.Where(funds, key)
	c.Kill(node)
	must(t, c.Restart(node))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestKilledHolderCostsAPause calls through a node that stays, while the holder dies at each step of the calls.
func TestKilledHolderCostsAPause(t *testing.T) {
	needs.Time(t)
	var want, maybe int
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		want, maybe = 0, 0
		caller := (c.Where(funds, "ann") + 1) % 3
		for _, m := range []deposit{{Cents: 1, Via: "bob"}, {Cents: 10, Notes: 1000}} {
			ctx := c.On(caller)
			switch s, err := banyan.Call(ctx, funds.Of("ann"), m, banyan.Timeout(time.Minute)); {
			case err == nil && (s.Cents != want+m.Cents || len(s.Notes) != m.Notes):
				t.Errorf("the reply has %d cents and %d notes", s.Cents, len(s.Notes))
			case err != nil && ctx.Err() == nil:
				t.Errorf("a caller on a live node got %v", err)
			case err != nil:
				maybe = m.Cents
				return
			}
			want += m.Cents
		}
	}, func(c *servicetest.Cluster) error {
		if maybe != 0 {
			if hasCents(c, funds.Of("ann"), want+maybe) == nil {
				return nil
			}
			return hasCents(c, funds.Of("ann"), want)
		}
		return errors.Join(hasCents(c, funds.Of("ann"), 11), hasCents(c, funds.Of("bob"), 1))
	}, funds)
}

// TestResetsDoubleNothing breaks the connection while many calls to one singleton are under way.
func TestResetsDoubleNothing(t *testing.T) {
	needs.Time(t)
	const clients, each = 20, 30
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		holder := c.Service(0).Placer.List()[0].Node
		caller := (c.Number(holder) + 1) % 3
		link := [2]string{string(holder), string(c.Service(caller).Node.Name())}
		c.Sim.Delay(link[0], link[1], time.Millisecond, 5*time.Millisecond)
		var work sync.WaitGroup
		var seen sync.Map
		for range clients {
			work.Go(func() {
				for range each {
					s, err := banyan.Call(c.On(caller), reserve, deposit{Cents: 1}, banyan.Timeout(time.Minute))
					if _, twice := seen.LoadOrStore(s.Cents, true); err != nil || twice {
						t.Errorf("got %d, %v", s.Cents, err)
					}
				}
			})
		}
		for range 10 {
			c.Pass(23 * time.Millisecond)
			c.Sim.Reset(link[0], link[1])
		}
		work.Wait()
		must(t, hasCents(c, reserve, clients*each))
	}, reserve)
}

func TestOnce(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for _, to := range []banyan.Dest[*fund]{funds.Of("ann"), savedFunds.Of("ann"), reserve} {
			first, err := banyan.Call(c.On(0), to, deposit{Cents: 5, Notes: 2}, place.Once("a"))
			must(t, err)
			var work sync.WaitGroup
			for node := range 3 {
				work.Go(func() {
					if again, err := banyan.Call(c.On(node), to, deposit{Cents: 5, Notes: 2}, place.Once("a")); fmt.Sprint(again) != fmt.Sprint(first) {
						t.Errorf("a repeat got %v, %v, want %v", again, err, first)
					}
					if _, err := banyan.Call(c.On(node), to, deposit{Cents: 6}, place.Once("a")); !errors.Is(err, place.ErrKeyReused) {
						t.Errorf("another message: %v", err)
					}
					for _, key := range []string{"", "concurrent"} {
						if _, err := banyan.Call(c.On(node), to, deposit{Cents: 100}, place.Once(key)); err != nil {
							t.Error(err)
						}
					}
				})
			}
			work.Wait()
			must(t, hasCents(c, to, 405))
		}
		ann := funds.Of("ann")
		_, declined := banyan.Call(c.On(0), ann, deposit{Cents: -500}, place.Once("b"))
		_, err := banyan.Call(c.On(0), ann, deposit{Cents: 1000})
		must(t, errors.Join(err, funds.Delete(c.On(0), "ann")))
		crashHolder(t, c, "ann")
		if _, err := banyan.Call(c.On(0), ann, deposit{Cents: -500}, place.Once("b")); !errors.Is(err, errDeclined) || err.Error() != declined.Error() {
			t.Errorf("the repeat of a declined call got %v, want %v", err, declined)
		}

		c.Pass(2 * time.Minute)
		if n := familyRows(t, c, "entities/fund", "receipt"); n != 0 {
			t.Errorf("%d receipts have not expired", n)
		}
		_, err = banyan.Call(c.On(0), ann, deposit{Cents: 6}, place.Once("a"))
		must(t, errors.Join(err, hasCents(c, ann, 6)))
	}, funds, savedFunds, reserve)
}

func TestOnceWaitsForDeferredReply(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ann := funds.Of("ann")
		if _, err := banyan.Call(c.On(0), ann, park{7}, place.Once("a"), banyan.Timeout(time.Second)); !errors.Is(err, banyan.ErrTimeout) {
			t.Fatal(err)
		}
		var work sync.WaitGroup
		repeat := func(node int) {
			if s, err := banyan.Call(c.On(node), ann, park{7}, place.Once("a")); s.Cents != 7 || err != nil {
				t.Errorf("got %v, %v", s, err)
			}
		}
		for node := range 3 {
			work.Go(func() { repeat(node) })
		}
		c.Pass(time.Second)
		if n, err := banyan.Call(c.On(0), ann, unpark{}); n != 1 || err != nil {
			t.Errorf("%d calls were parked, %v", n, err)
		}
		work.Wait()

		_, _ = banyan.Call(c.On(0), ann, park{1}, place.Once("b"), banyan.Timeout(time.Second)) // it times out
		crashHolder(t, c, "ann")
		repeat(0)
		if _, err := banyan.Call(c.On(0), ann, park{1}, place.Once("b")); !errors.Is(err, banyan.ErrReplyLost) {
			t.Errorf("a reply that died with its node: %v", err)
		}
		must(t, hasCents(c, ann, 8))
	}, funds)
}

func TestOnceRepeatsAfterTemporaryError(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		runs := 0
		handlers.Store(int64(-1), func(*fund, *banyan.Self) error {
			runs++
			if runs == 1 {
				return fmt.Errorf("ask the bank: %w", context.DeadlineExceeded)
			}
			return nil
		})
		for range 3 {
			_, _ = banyan.Call(c.On(0), funds.Of("ann"), handle[fund]{-1}, place.Once("a")) // the first fails
		}
		if runs != 2 {
			t.Errorf("the handler ran %d times, want 2", runs)
		}
	}, funds)
}

func TestOnceIsNeverIgnored(t *testing.T) {
	unsaved := place.Entities("unsaved", zeroState[fund], place.Unsaved(), place.Shards(1))
	outside := place.Entities("outside", zeroState[fund], place.Transactional(&memory{}), place.Shards(1))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		plain, err := banyan.SpawnState(c.Service(0).Node, &fund{})
		must(t, err)
		for want, to := range map[string]banyan.Dest[*fund]{"declared without place.Unsaved": unsaved.Of("a"),
			"not in a place.Store": outside.Of("a"), "needs an entity or a singleton": plain} {
			_, err := banyan.Call(c.On(0), to, deposit{Cents: 1}, place.Once("a"))
			expectError(t, err, want)
			must(t, hasCents(c, to, 0))
		}
		if _, err := banyan.Call(c.On(0), funds.Of("a"), deposit{}, place.Once(strings.Repeat("k", 256))); !errors.Is(err, place.ErrInvalidKey) {
			t.Errorf("a long key: %v", err)
		}
	}, unsaved, outside, funds)
}

// TestDeletionKeepsCallsFromRepeating loses the reply to a call, and deletes the entity before the call is resent.
func TestDeletionKeepsCallsFromRepeating(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(funds, "ann", 1)
		must(t, hasCents(c, funds.Of("ann"), 0))
		c.Sim.Delay("n1@sim", "n0@sim", 100*time.Millisecond, 100*time.Millisecond)
		handled := make(chan bool, 2)
		var work sync.WaitGroup
		work.Go(func() {
			err := turnOf(c.On(0), funds.Of("ann"), func(f *fund, _ *banyan.Self) error { f.Cents += 7; handled <- true; return nil })
			if !errors.Is(err, banyan.ErrReplyLost) {
				t.Errorf("got %v", err)
			}
		})
		<-handled
		work.Go(func() {
			if err := turnOf(c.On(1), funds.Of("ann"), func(_ *fund, self *banyan.Self) error { return place.Delete(self) }); err != nil {
				t.Error(err)
			}
		})
		c.Pass(50 * time.Millisecond)
		c.Sim.Reset("n1@sim", "n0@sim")
		work.Wait()
		must(t, hasCents(c, funds.Of("ann"), 0))
		c.Pass(3 * time.Minute)
		if familyRows(t, c, "receipt") != 0 {
			t.Error("the receipt has not expired")
		}
	}, funds)
}

func TestRepeatedNestedCallMustMatch(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for i, cents := range []int{5, 5, 100} {
			handlers.Store(int64(-2), func(_ *fund, self *banyan.Self) error {
				_, err := banyan.Call(self, funds.Of("bob"), deposit{Cents: cents})
				return cmp.Or(err, context.DeadlineExceeded)
			})
			if _, err := banyan.Call(c.On(0), funds.Of("ann"), handle[fund]{-2}, place.Once("a")); errors.Is(err, place.ErrKeyReused) != (i == 2) {
				t.Errorf("attempt %d: %v", i, err)
			}
		}
		must(t, hasCents(c, funds.Of("bob"), 5))
	}, funds)
}
