// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// TestPassedOnRefusalIsAskedAgain covers handlers that return a refusal in order to be retried.
func TestPassedOnRefusalIsAskedAgain(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		bill := func(tag string) Do {
			return handle(t, tag, func(_ *Order, self *banyan.Self) error {
				err := topUp(self, wallets.Of("points"), tag)
				if err == nil {
					_, err = banyan.Call(self, wallets.Of("ann"), Charge{tag})
				}
				if err != nil {
					return fmt.Errorf("bill: %w", err)
				}
				return nil
			})
		}
		indirect := bill("nested")
		must(t, place.Post(c.On(0), orders.Of("post"), Posted(bill("post"))))
		remindNow(t, c, orders.Of("reminder"), bill("reminder"))
		remindNow(t, c, orders.Of("outer"), handle(t, "outer", func(_ *Order, self *banyan.Self) error {
			_, err := banyan.Call(self, orders.Of("inner"), indirect)
			return err
		}))
		c.Pass(2 * time.Second)
		tags := []string{"post", "reminder", "nested"}
		for _, tag := range tags {
			must(t, topUp(c.On(0), wallets.Of("ann"), tag))
		}
		c.Pass(10 * time.Second)
		for _, tag := range tags {
			expectAccount(t, c.On(0), wallets.Of("ann"), tag, paidOnce)
			expectAccount(t, c.On(0), wallets.Of("points"), tag, Account{Cents: 10, TopUps: 1})
		}
	}, orders, wallets)
}

// TestUnsatisfiedHandlerAsksAgain has a reminder fail with an error of its own until a call has another result.
func TestUnsatisfiedHandlerAsksAgain(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		var inStock atomic.Bool
		reserve := handle(t, "reserve", func(o *Order, _ *banyan.Self) error {
			if inStock.Load() {
				o.Done++
			}
			return nil
		})
		remindNow(t, c, orders.Of("o"), handle(t, "order", func(_ *Order, self *banyan.Self) error {
			if n, _ := banyan.Call(self, orders.Of("hot"), reserve); n == 0 {
				return errors.New("out of stock")
			}
			return nil
		}))
		c.Pass(time.Second)
		inStock.Store(true)
		c.Pass(5 * time.Second)
		if sold(t, c) != 1 {
			t.Errorf("%d reservations, want 1", sold(t, c))
		}
	}, orders)
}

// TestJournalSurvivesGivingUp cancels a call to a process without receipts, after a cast, and fails the turn.
func TestJournalSurvivesGivingUp(t *testing.T) {
	lazy := place.Entities("lazy", zero[Order], place.SavedEvery(time.Second), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		var effects, runs atomic.Int32
		slow := handle(t, "slow", func(*Order, *banyan.Self) error {
			effects.Add(1)
			time.Sleep(50 * time.Millisecond) //lint:sleep a slow handler, in virtual time
			return nil
		})
		var second error
		remindNow(t, c, orders.Of("o"), handle(t, "outer", func(_ *Order, self *banyan.Self) error {
			ctx, cancel := context.WithCancel(self)
			defer time.AfterFunc(20*time.Millisecond, cancel).Stop()
			_ = banyan.Cast(self, wallets.Of("ann"), Gift{"x"})
			_, err := banyan.Call(ctx, lazy.Of("l"), slow)
			if runs.Add(1) == 1 {
				return err
			}
			second = err
			return nil
		}))
		c.Pass(2 * time.Second)
		if effects.Load() != 1 || runs.Load() != 2 || !errors.Is(second, banyan.ErrReplyLost) {
			t.Errorf("%d effects in %d runs, and the second got %v", effects.Load(), runs.Load(), second)
		}
		expectAccount(t, c.On(0), wallets.Of("ann"), "x", Account{Cents: 10, TopUps: 1})
	}, orders, wallets, lazy)
}

// vanishing is a destination that is found only once.
type vanishing struct {
	ref   banyan.Ref[*Order]
	found atomic.Bool
}

func (v *vanishing) Resolve(context.Context) (banyan.Ref[*Order], error) {
	if v.found.Swap(true) {
		return banyan.Ref[*Order]{}, banyan.ErrNoProcess
	}
	return v.ref, nil
}

func (v *vanishing) ResolveAll(ctx context.Context) ([]banyan.Ref[*Order], error) {
	ref, err := v.Resolve(ctx)
	return []banyan.Ref[*Order]{ref}, err
}

// TestCastLeavesOnceIfCallFailsInRerun has a rerun that ignores the failure of the call which released its cast.
func TestCastLeavesOnceIfCallFailsInRerun(t *testing.T) {
	for _, way := range []string{"Call", "CallAll"} {
		t.Run(way, func(t *testing.T) {
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				ref, err := banyan.SpawnState(c.Service(0).Node, &Order{})
				must(t, err)
				to := &vanishing{ref: ref}
				inner := handle(t, "inner", func(*Order, *banyan.Self) error { return nil })
				var runs atomic.Int32
				remindNow(t, c, orders.Of("o"), handle(t, "outer", func(_ *Order, self *banyan.Self) error {
					_ = banyan.Cast(self, wallets.Of("ann"), Gift{"x"})
					if way == "Call" {
						_, _ = banyan.Call(self, to, inner)
					} else {
						for range banyan.CallAll(self, to, inner) {
						}
					}
					if runs.Add(1) == 1 {
						return errors.New("not yet")
					}
					return nil
				}))
				c.Pass(2 * time.Second)
				if runs.Load() != 2 {
					t.Errorf("%d runs, want 2", runs.Load())
				}
				expectAccount(t, c.On(0), wallets.Of("ann"), "x", Account{Cents: 10, TopUps: 1})
			}, orders, wallets)
		})
	}
}

// TestRefusalThatWasBuiltOnStays fails a turn with a refusal after it has paid in another way.
func TestRefusalThatWasBuiltOnStays(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testFallback(t, "") })
	t.Run("with a key", func(t *testing.T) { testFallback(t, "key") })
}

func testFallback(t *testing.T, key string) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, topUp(c.On(0), wallets.Of("second"), "x"))
		var runs atomic.Int32
		remindNow(t, c, orders.Of("o"), handle(t, "bill", func(_ *Order, self *banyan.Self) error {
			_, refusal := banyan.Call(self, wallets.Of("first"), Charge{"x"})
			if refusal != nil {
				_, _ = banyan.Call(self, wallets.Of("second"), Charge{"x"}, place.Once(key))
			}
			if runs.Add(1) == 1 {
				return refusal
			}
			return nil
		}))
		c.Pass(100 * time.Millisecond)
		must(t, topUp(c.On(0), wallets.Of("first"), "x"))
		c.Pass(2 * time.Second)
		if runs.Load() != 2 {
			t.Errorf("the reminder ran %d times, want 2", runs.Load())
		}
		expectAccount(t, c.On(0), wallets.Of("first"), "x", Account{Cents: 10, TopUps: 1})
		expectAccount(t, c.On(0), wallets.Of("second"), "x", paidOnce)
	}, orders, wallets)
}

// TestRetriesInHandlerAreOneCall has a handler repeat a call after a temporary error and a timeout, and then fail.
func TestRetriesInHandlerAreOneCall(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		var attempts, runs atomic.Int32
		count := handle(t, "count", func(o *Order, _ *banyan.Self) error {
			switch attempts.Add(1) {
			case 1:
				return place.Temporary(errors.New("later"))
			case 2:
				time.Sleep(150 * time.Millisecond) //lint:sleep a slow handler, in virtual time
			}
			o.Done++
			return nil
		})
		remindNow(t, c, orders.Of("outer"), handle(t, "outer", func(_ *Order, self *banyan.Self) error {
			for {
				if _, err := banyan.Call(self, orders.Of("inner"), count, banyan.Timeout(100*time.Millisecond)); err == nil {
					break
				}
			}
			if runs.Add(1) == 1 {
				return errors.New("the rest of the handler has failed")
			}
			return nil
		}))
		c.Pass(3 * time.Second)
		if o, _, err := orders.Peek(c.On(0), "inner"); err != nil || o.Done != 1 || runs.Load() != 2 {
			t.Errorf("got %+v, %v after %d runs; want one effect after two", o, err, runs.Load())
		}
	}, orders)
}

// Book differs from another booking only in its time.
type Book struct{ At time.Time }

func (m Book) Call(o *Order, _ *banyan.Self) (int, error) {
	time.Sleep(150 * time.Millisecond) //lint:sleep a slow handler, in virtual time
	o.Done++
	return m.At.Hour(), nil
}

func init() { banyan.RegisterCall[Book]("%book") }

func TestCallAfterTimeoutIsItsOwn(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, <-goCall(c.On(0), orders.Of("o"), handle(t, "book", func(_ *Order, self *banyan.Self) error {
			day := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			_, _ = banyan.Call(self, orders.Of("hot"), Book{day.Add(9 * time.Hour)}, banyan.Timeout(100*time.Millisecond))
			if hour, err := banyan.Call(self, orders.Of("hot"), Book{day.Add(14 * time.Hour)}); hour != 14 {
				return fmt.Errorf("booked hour %d: %v", hour, err)
			}
			return nil
		})))
	}, orders)
}

// TestRetriedKeyKeepsNestedOutcomes repeats a key for much longer than its retention.
func TestRetriedKeyKeepsNestedOutcomes(t *testing.T) {
	brief := place.Entities("brief", zero[Order], place.Transactional(), place.Shards(1), place.KeepReceipts(time.Minute))
	lazy := place.Entities("lazy", zero[Wallet], place.SavedEvery(time.Second), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := handle(t, "later", func(_ *Order, self *banyan.Self) error {
			return errors.Join(topUp(self, wallets.Of("ann"), "x"), topUp(self, lazy.Of("ann"), "x"), wallets.Delete(self, "bob"),
				place.Temporary(errors.New("later")))
		})
		for i := range 20 {
			<-goCall(c.On(0), brief.Of("o"), m, place.Once("key"))
			if i == 0 {
				must(t, topUp(c.On(0), wallets.Of("bob"), "x"))
			}
			c.Pass(20 * time.Second)
		}
		for _, w := range []banyan.Dest[*Wallet]{wallets.Of("ann"), lazy.Of("ann"), wallets.Of("bob")} {
			expectAccount(t, c.On(0), w, "x", Account{Cents: 10, TopUps: 1})
		}
	}, brief, lazy, wallets)
}

// Door postpones reminders while it is closed.
type Door struct {
	statem.Machine[bool] `place:"-"`
	Rings                int
}

type (
	Ring    struct{}
	SetBell struct{}
	Open    struct{}
)

func (Ring) Cast(d *Door, _ *banyan.Self) error {
	if !d.State() {
		return d.Postpone()
	}
	d.Rings++
	return nil
}

func (SetBell) Call(_ *Door, self *banyan.Self) (bool, error) {
	return true, errors.Join(place.Remind(self, "a", time.Time{}, Ring{}), place.Remind(self, "b", time.Time{}, Ring{}))
}

func (Open) Call(d *Door, _ *banyan.Self) (bool, error) {
	d.Next(true)
	return true, nil
}

func init() {
	banyan.RegisterCall[SetBell]("%set_bell")
	banyan.RegisterCall[Open]("%open")
	place.RegisterReminder[Ring]("%ring")
}

func TestPostponedReminderIsKept(t *testing.T) {
	doors := place.Entities("door", func(context.Context, *banyan.Self) (*Door, error) {
		return &Door{Machine: statem.In(false)}, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, key := range []string{"awake", "restarted"} {
			_, err := banyan.Call(c.On(0), doors.Of(key), SetBell{})
			must(t, err)
			c.Pass(time.Second)
			if key == "restarted" {
				must(t, c.Restart(0))
				c.Pass(time.Second)
			}
			_, err = banyan.Call(c.On(0), doors.Of(key), Open{})
			c.Pass(time.Second)
			if d, _, failed := doors.Peek(c.On(0), key); err != nil || failed != nil || d.Rings != 2 {
				t.Errorf("%s: got %+v, %v, %v; want two rings", key, d, err, failed)
			}
		}
	}, doors)
}

// TestEqualRemindersAreDifferentCauses sets the same reminder, with the same time, again and again.
func TestEqualRemindersAreDifferentCauses(t *testing.T) {
	stored := place.Entities("stored", zero[Order], place.Transactional(newMemoryStore()), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, kind := range []*place.Kind[*Order]{orders, stored} {
			remindNow(t, c, kind.Of("o"), handle(t, "again", func(o *Order, self *banyan.Self) error {
				err := topUp(self, wallets.Of("ann"), kind.Name())
				o.Done++
				if o.Done < 3 && err == nil {
					err = place.Remind(self, "now", time.Time{}, Reminded{"again"})
				}
				return err
			}))
			c.Pass(time.Second)
			expectAccount(t, c.On(0), wallets.Of("ann"), kind.Name(), Account{Cents: 30, TopUps: 3})
		}
	}, orders, stored, wallets)
}

// TestUnknownOutcomeIsNotRepeated crashes a turn while its call to a process without receipts is under way.
func TestUnknownOutcomeIsNotRepeated(t *testing.T) {
	lazy := place.Entities("lazy", zero[Order], place.SavedEvery(time.Second), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(orders, "o", doomed)
		c.Move(lazy, "l", survivor)
		var effects atomic.Int32
		slow := handle(t, "slow", func(*Order, *banyan.Self) error {
			effects.Add(1)
			time.Sleep(time.Second) //lint:sleep a slow handler, in virtual time
			return nil
		})
		done := goCall(c.On(0), orders.Of("o"), handle(t, "outer", func(_ *Order, self *banyan.Self) error {
			_, err := banyan.Call(self, lazy.Of("l"), slow)
			return err
		}))
		c.Pass(500 * time.Millisecond)
		c.Kill(doomed)
		if err := <-done; !errors.Is(err, banyan.ErrReplyLost) || effects.Load() != 1 {
			t.Errorf("got %v after %d effects, want an unknown outcome after one", err, effects.Load())
		}
	}, orders, lazy)
}

// TestLostReplyErasesNothing loses the reply to a deletion or an idempotent write. Another client then writes.
func TestLostReplyErasesNothing(t *testing.T) {
	stored := place.Entities("stored", zero[Order], place.Transactional(newMemoryStore()), place.Shards(1))
	reset := handle(t, "reset", func(o *Order, _ *banyan.Self) error { o.Done = 0; return nil })
	count := handle(t, "count", func(o *Order, _ *banyan.Self) error { o.Done++; return nil })
	get := handle(t, "get", func(*Order, *banyan.Self) error { return nil })
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(orders, "", doomed)
		c.Move(stored, "", doomed)
		for _, test := range []struct {
			key     string
			kind    *place.Kind[*Order]
			do      func(key string) error
			unknown bool
		}{
			{"Delete", orders, func(key string) error { return orders.Delete(c.On(0), key) }, false},
			{"Store", stored, func(key string) error { return stored.Delete(c.On(0), key) }, true},
			{"Remote", orders, func(key string) error { return place.At("n0@sim").Delete(c.On(0), "order", key) }, false},
			{"Idempotent", orders, func(key string) error { return <-goCall(c.On(0), orders.Of(key), Repeatable(reset)) }, false},
		} {
			to := test.kind.Of(test.key)
			must(t, <-goCall(c.On(0), to, count))
			must(t, <-goCall(c.On(0), to, Read(get))) // from the second call on, node 0 knows the process
			c.Sim.Drop("n1@sim", "n0@sim")
			done := make(chan error, 1)
			go func() { done <- test.do(test.key) }()
			c.Pass(100 * time.Millisecond)
			if n, err := banyan.Call(c.On(survivor), to, count); n != 1 || err != nil {
				t.Fatalf("%s has not taken effect: %d, %v", test.key, n, err)
			}
			c.Sim.Reset("n1@sim", "n0@sim")
			c.Sim.HealAll()
			if err := <-done; errors.Is(err, banyan.ErrDied) != test.unknown || !test.unknown && err != nil {
				t.Errorf("%s: %v", test.key, err)
			}
			if n, err := banyan.Call(c.On(0), to, Read(get)); n != 1 || err != nil {
				t.Errorf("%s: the later write is gone: %d, %v", test.key, n, err)
			}
			c.Pass(time.Second)
		}
	}, orders, stored)
}

// TestRepeatedForcedSetErasesNothing repeats Remote.Set as "banyan entity set --force" does after an unknown outcome.
func TestRepeatedForcedSetErasesNothing(t *testing.T) {
	lazy := place.Entities("lazy", zero[Wallet], place.SavedOnMove(), place.Shards(1))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for _, kind := range []*place.Kind[*Wallet]{wallets, lazy} {
			set := func(node banyan.Atom, resent bool) error {
				ctx := turn.WithAttempt(c.On(0), turn.Attempt{ID: 7, Resent: resent})
				_, err := place.At(node).Set(ctx, kind.Name(), "ann", []byte(`{"Accounts":{"x":{"Cents":1}}}`), place.AnyVersion)
				return err
			}
			must(t, set("n0@sim", false))
			must(t, topUp(c.On(0), kind.Of("ann"), "x"))
			if err := set("n1@sim", true); kind == wallets && err != nil {
				t.Error(err)
			}
			expectAccount(t, c.On(0), kind.Of("ann"), "x", Account{Cents: 11, TopUps: 1})
		}
	}, wallets, lazy)
}

func TestTurnIDsDiffer(t *testing.T) {
	plain := place.Entities("plain", zero[Order], place.Unsaved(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		seen := map[string]bool{"": true}
		m := handle(t, "id", func(_ *Order, self *banyan.Self) error {
			id := place.TurnID(self)
			if seen[id] || id != place.TurnID(self) {
				return fmt.Errorf("id %q is empty, not new or not stable", id)
			}
			seen[id] = true
			return nil
		})
		for _, to := range []banyan.Dest[*Order]{orders.Of("a"), orders.Of("b"), plain.Of("a"), plain.Of("a"), orders.Of("a")} {
			must(t, <-goCall(c.On(0), to, m))
		}
		must(t, errors.Join(<-goCall(c.On(0), orders.Of("a"), m, place.Once("k")), <-goCall(c.On(0), orders.Of("b"), m, place.Once("k"))))
	}, orders, plain)
}
