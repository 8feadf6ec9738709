// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// A crash, then an attempt that fails before its calls, then a good one.
func TestCrashThenEarlyFailure(t *testing.T) {
	for _, early := range []bool{false, true} {
		for _, kind := range []string{"clear", "fallback"} {
			t.Run(fmt.Sprint(kind, "/early=", early), func(t *testing.T) {
				var attempts atomic.Int32
				var on atomic.Value
				job := place.Jobs("work", func(ctx context.Context, key string) error {
					n := attempts.Add(1)
					if n == 2 && early {
						return errMailDown
					}
					var err error
					if kind == "clear" {
						_, err = onBasket(ctx, key, "clear", "")
						err = errors.Join(err, addItem(ctx, key, "a"))
					} else {
						_, err = onBasket(ctx, key, "take", "")
					}
					if errors.Is(err, errNoItem) {
						err = addItem(ctx, "fallback", "a")
					}
					if n == 1 {
						on.Store(banyan.NodeOf(ctx))
						<-ctx.Done()
						return ctx.Err()
					}
					return err
				})
				servicetest.Run(t, 3, func(c *servicetest.Cluster) {
					must(t, job.Enqueue(c.On(0), "k"))
					c.Pass(2 * time.Second)
					if kind == "fallback" {
						must(t, addItem(c.On(0), "k", "a"))
					}
					for i := range 3 {
						if c.Service(i).Node == on.Load() {
							c.Kill(i)
							c.Pass(30 * time.Second)
							must(t, c.Restart(i))
							break
						}
					}
					c.Pass(2 * time.Minute)
					expectItems(t, c, "k", "a")
					if kind == "fallback" {
						expectItems(t, c, "fallback", "a")
					}
				}, baskets, job, servicetest.FewShards())
			})
		}
	}
}

func withKeyedRoute(t *testing.T, route func(ctx context.Context) error, f func(c *servicetest.Cluster, post func(node int))) {
	routes := func(*service.Service) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { service.Answer(w, true, route(r.Context())) })
	}
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
		f(c, func(node int) {
			r := httptest.NewRequest("POST", "/x", nil)
			r.Header.Set("Idempotency-Key", "k1")
			c.Serve(node, r)
		})
	}, baskets, service.HTTP(routes), servicetest.FewShards())
}

// 429 on node 0, 200 (lost) on node 1, and a repeat on node 0.
func TestLateRepeatOfARequestUndoesNothing(t *testing.T) {
	var runs atomic.Int32
	withKeyedRoute(t, func(ctx context.Context) error {
		if _, err := onBasket(ctx, "k", "clear", ""); err != nil {
			return err
		}
		if runs.Add(1) == 1 {
			return place.NotNow(errMailDown, time.Second)
		}
		return addItem(ctx, "k", "a")
	}, func(c *servicetest.Cluster, post func(int)) {
		post(0)
		post(1)
		expectItems(t, c, "k", "a")
		post(0)
		expectItems(t, c, "k", "a")
	})
}

func TestCursorJobAtEveryCrash(t *testing.T) {
	needs.Time(t)
	t.Run("unmarked", func(t *testing.T) {
		testCursorJob(t, func(ctx context.Context) (int, error) { return onBasket(ctx, "cursor", "count", "") })
	})
	for _, way := range []string{"read-only", "peek"} {
		t.Run(way, func(t *testing.T) {
			testCursorJob(t, func(ctx context.Context) (int, error) { return countBy(ctx, way, "cursor") })
		})
	}
}

func testCursorJob(t *testing.T, cursor func(context.Context) (int, error)) {
	var last atomic.Value
	job := place.Jobs("pages", func(ctx context.Context, key string) error {
		page, err := cursor(ctx)
		if err != nil || page == 3 {
			return err
		}
		if err := addItem(ctx, key, fmt.Sprint(page)); err != nil {
			last.Store(err.Error())
			return err
		}
		if err := addItem(ctx, "cursor", "x"); err != nil {
			return err
		}
		if page == 1 && place.Attempt(ctx) == 1 {
			return errMailDown
		}
		return place.Continue(ctx, 0)
	})
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		for job.Enqueue(c.On(0), "a", place.Once("1")) != nil {
			c.Pass(time.Second)
		}
	}, func(c *servicetest.Cluster) error {
		b, found, err := baskets.Peek(c.On(0), "a")
		if !found || !slices.Equal(b.Items, []string{"0", "1", "2"}) {
			return fmt.Errorf("got %+v, %v; last error %v", b, err, last.Load())
		}
		return nil
	}, baskets, job, servicetest.FewShards())
}

type gateState struct {
	State string
	Asked int
	N     int
}

type gateOp struct {
	Do, Arg string
}

var (
	newGateState  = func(context.Context, *banyan.Self) (*gateState, error) { return &gateState{}, nil }
	gateKind      = place.Entities("gate_state", newGateState, place.Transactional())
	savedGateKind = place.Entities("saved_gate_state", newGateState, place.Saved())
)

func (m gateOp) Call(d *gateState, self *banyan.Self) (string, error) {
	switch m.Do {
	case "ask":
		d.Asked++
	case "set":
		d.State = m.Arg
	case "slow":
		_ = new(pace.Latch).Wait(banyan.Within(context.WithoutCancel(self), 2*time.Second)) // it times out
		d.N++
	case "n":
		return fmt.Sprint(d.N), nil
	case "via":
		return banyan.Call(self, gateKind.Of("back"), gateOp{Do: "status"})
	case "status":
		if d.State == "rejected" {
			return "", errNoItem
		}
	}
	return d.State, nil
}

func init() { banyan.RegisterCall[gateOp]("%test_gate_op") }

func TestPollIsFreshAfterAWrite(t *testing.T) {
	for _, name := range []string{"control", "saved", "error", "forwarded"} {
		t.Run(name, func(t *testing.T) {
			to, read, answer := gateKind.Of("k"), "status", "done"
			set := to
			switch name {
			case "saved":
				to = savedGateKind.Of("k")
				set = to
			case "error":
				answer = "rejected"
			case "forwarded":
				read, set = "via", gateKind.Of("back")
			}
			var saw atomic.Bool
			var attempts atomic.Int32
			job := place.Jobs("poll", func(ctx context.Context, _ string) error {
				attempts.Add(1)
				if _, err := banyan.Call(ctx, to, gateOp{Do: "ask"}); err != nil {
					return err
				}
				s, err := banyan.Call(ctx, to, gateOp{Do: read})
				if s != "" || errors.Is(err, errNoItem) {
					saw.Store(true)
					return nil
				}
				if _, err := banyan.Call(ctx, to, gateOp{Do: "n"}); err != nil {
					return err
				}
				return place.NotNow(errors.New("pending"), 5*time.Second)
			})
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				must(t, job.Enqueue(c.On(0), "a"))
				c.Pass(10 * time.Second)
				_, err := banyan.Call(c.On(0), set, gateOp{Do: "set", Arg: answer})
				must(t, err)
				c.Pass(10 * time.Minute)
				if !saw.Load() {
					t.Errorf("still polling after %d attempts", attempts.Load())
				}
			}, gateKind, savedGateKind, job, servicetest.FewShards())
		})
	}
}

func TestEqualCallsAreRetriedInParallel(t *testing.T) {
	job := place.Jobs("retry", func(ctx context.Context, _ string) error {
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() {
				for timeout := time.Duration(place.Attempt(ctx)) * 3 * time.Second / 2; ctx.Err() == nil; timeout = 20 * time.Second {
					if _, err := banyan.Call(ctx, gateKind.Of("k"), gateOp{Do: "slow"}, banyan.Timeout(timeout)); err == nil {
						return
					}
					pass(time.Second)
				}
			})
		}
		wg.Wait()
		return someWork{attempt: place.Attempt(ctx)}.failsTwice()
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "a"))
		c.Pass(time.Minute)
		if n, err := banyan.Call(c.On(0), gateKind.Of("k"), gateOp{Do: "n"}); n != "2" {
			t.Errorf("got %s effects, %v, want 2", n, err)
		}
	}, gateKind, job, servicetest.FewShards())
}

// bookSlot reports whether the slot was free.
type bookSlot struct{ At time.Time }

func (m bookSlot) Call(b *basket, _ *banyan.Self) (bool, error) {
	slot := m.At.UTC().Format("15:04")
	if slices.Contains(b.Items, slot) {
		return false, nil
	}
	b.Items = append(b.Items, slot)
	return true, nil
}

// countItems is a read that says so.
type countItems struct{}

func (countItems) Call(b *basket, _ *banyan.Self) (int, error) { return len(b.Items), nil }

func (countItems) ReadOnly() bool { return true }

func init() {
	banyan.RegisterCall[bookSlot]("%test_book_slot")
	banyan.RegisterCall[countItems]("%test_count_items")
}

func TestMessagesForOtherDatesKeepTheirReplies(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		if w.attempt == 1 {
			must(t, addItem(banyan.NodeOf(ctx).Context(context.Background()), w.key, "09:00"))
		}
		for hour := 9; ; hour++ {
			free, err := banyan.Call(ctx, baskets.Of(w.key), bookSlot{time.Date(2030, 1, 1, hour, 0, 0, 0, time.UTC)})
			if free && hour != 10 {
				t.Errorf("attempt %d has got the slot at %d", w.attempt, hour)
			}
			if free || err != nil {
				return w.failsTwice(err)
			}
		}
	}, func(t *testing.T, c *servicetest.Cluster, key string) { expectItems(t, c, key, "09:00", "10:00") })
}

func TestReadOnlyPollIsFreshAfterAWrite(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		asked := addItem(ctx, w.key, "asked")
		n, err := banyan.Call(ctx, baskets.Of(w.key), countItems{})
		err = errors.Join(asked, err, addItem(ctx, w.key+"/status", "waiting"))
		if err == nil && n < 2 {
			return place.NotNow(errors.New("not ready"), time.Second)
		}
		return cmp.Or(err, addItem(ctx, w.key+"/done", "done"))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		must(t, addItem(c.On(0), key, "answer"))
		c.Pass(10 * time.Second)
		expectItems(t, c, key+"/done", "done")
	})
}

// The retry must not see its own first item, or its second would take the position of that.
func TestCheckThenAct(t *testing.T) {
	job := place.Jobs("signup", func(ctx context.Context, key string) error {
		n, err := onBasket(ctx, key, "count", "")
		if err == nil && n == 0 {
			err = addItem(ctx, key, "a")
		}
		if err != nil {
			return err
		}
		if place.Attempt(ctx) == 1 {
			return errMailDown
		}
		return addItem(ctx, key, "b")
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "k"))
		c.Pass(time.Minute)
		expectItems(t, c, "k", "a", "b")
	}, baskets, job, servicetest.FewShards())
}

// No crash: attempts 2 and 3 fail before their first call.
func TestOutageAtTheTop(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		if w.attempt == 2 || w.attempt == 3 {
			return errMailDown
		}
		_, err := onBasket(ctx, w.key, "clear", "")
		return w.failsTwice(err, addItem(ctx, w.key, "a"))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		c.Pass(time.Minute)
		expectItems(t, c, key, "a")
	})
}

// The addition reaches the cleared basket through another entity.
func TestClearThenIndirectAdd(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		_, cleared := onBasket(ctx, w.key, "clear", "")
		_, err := banyan.Call(ctx, baskets.Of("front"), basketOp{Do: "add", Item: "a", Via: w.key})
		return w.failsTwice(cleared, err)
	}, func(t *testing.T, c *servicetest.Cluster, key string) { expectItems(t, c, key, "a") })
}

// chargeItem is declined with a result.
type chargeItem struct{ Defer bool }

func (m chargeItem) Call(b *basket, self *banyan.Self) (bool, error) {
	if len(b.Items) == 0 {
		return false, nil
	}
	b.Items = b.Items[1:]
	if m.Defer {
		reply := banyan.Defer[bool](self)
		self.Go(func(context.Context) error { return reply.Reply(true) })
	}
	return true, nil
}

func init() { banyan.RegisterCall[chargeItem]("%test_gate_charge") }

func TestDeclinedAsAResult(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		ok, err := banyan.Call(ctx, baskets.Of(w.key), chargeItem{})
		if err == nil && !ok {
			err = addItem(ctx, w.key+"/fallback", "a")
		}
		if w.attempt == 1 { // somebody else pays in
			err = errors.Join(err, addItem(banyan.NodeOf(ctx).Context(context.Background()), w.key, "money"))
		}
		return w.failsTwice(err)
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key+"/fallback", "a")
		expectItems(t, c, key, "money")
	})
}

func TestProbeDefers(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		outside := banyan.NodeOf(ctx).Context(context.Background())
		before, err := baskets.Of(w.key).Resolve(outside)
		must(t, err)
		ok, err := banyan.Call(ctx, baskets.Of(w.key), chargeItem{Defer: true})
		if ok || err != nil {
			t.Errorf("attempt %d: got %v, %v, want the first reply", w.attempt, ok, err)
		}
		if _, err := banyan.Call(outside, before, countItems{}); err != nil {
			t.Errorf("attempt %d: the process has restarted: %v", w.attempt, err)
		}
		if w.attempt == 1 { // somebody else pays in
			must(t, addItem(outside, w.key, "money"))
		}
		return w.failsTwice(err, addItem(ctx, w.key+"/fallback", "a"))
	}, func(t *testing.T, c *servicetest.Cluster, key string) { expectItems(t, c, key, "money") })
}
