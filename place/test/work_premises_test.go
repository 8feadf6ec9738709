// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

var waysToCount = []string{"unmarked", "read-only", "ref", "peek"}

func countBy(ctx context.Context, way, key string) (int, error) {
	switch way {
	case "unmarked":
		return onBasket(ctx, key, "count", "")
	case "read-only":
		return banyan.Call(ctx, baskets.Of(key), countItems{})
	case "ref":
		ref, err := baskets.Of(key).Resolve(ctx)
		if err != nil {
			return 0, err
		}
		return banyan.Call(ctx, ref, countItems{})
	}
	b, found, err := baskets.Peek(ctx, key)
	if !found {
		return 0, err
	}
	return len(b.Items), nil
}

// welcome adds an item to an empty basket, and then books that. outage comes between the two.
func welcome(ctx context.Context, way, key string, outage error) error {
	n, err := countBy(ctx, way, key)
	if err != nil || n > 0 {
		return err
	}
	if err := errors.Join(addItem(ctx, key, "welcome"), outage); err != nil {
		return err
	}
	return addItem(ctx, key+"/books", "booked")
}

func expectSignUp(t *testing.T, c *servicetest.Cluster, key string) {
	t.Helper()
	expectItems(t, c, key, "welcome")
	expectItems(t, c, key+"/books", "booked")
}

func TestRetryDoesNotSeeItsOwnChange(t *testing.T) {
	for _, way := range waysToCount {
		t.Run(way, func(t *testing.T) {
			inEachWork(t, func(ctx context.Context, w someWork) error {
				outages := map[int]error{1: place.NotNow(errMailDown, time.Second), 2: errMailDown}
				return welcome(ctx, way, w.key, outages[w.attempt])
			}, expectSignUp)
		})
	}
}

func TestRepeatedRequestDoesNotSeeItsOwnChange(t *testing.T) {
	for _, way := range waysToCount {
		t.Run(way, func(t *testing.T) {
			var runs atomic.Int32
			withKeyedRoute(t, func(ctx context.Context) error {
				var outage error
				if runs.Add(1) < 3 {
					outage = place.NotNow(errMailDown, time.Second)
				}
				return welcome(ctx, way, "k", outage)
			}, func(c *servicetest.Cluster, post func(int)) {
				for _, node := range []int{0, 1, 0} {
					post(node)
				}
				expectSignUp(t, c, "k")
			})
		})
	}
}

// signUpPost is a post whose handler meets an outage in its first run.
type signUpPost struct{ Way string }

var signUpRuns atomic.Int32

func (m signUpPost) Cast(_ *basket, self *banyan.Self) error {
	var outage error
	if signUpRuns.Add(1) == 1 {
		outage = errMailDown
	}
	return welcome(self, m.Way, m.Way, outage)
}

// payVia is passed on to its payee, and fails temporarily afterwards while payOutage is set.
type payVia struct{ Payee string }

var payOutage atomic.Bool

func (m payVia) Call(_ *basket, self *banyan.Self) (bool, error) {
	err := addItem(self, m.Payee, "paid")
	if err == nil && payOutage.Swap(false) {
		err = place.Temporary(errMailDown)
	}
	return true, err
}

// postInOrder posts each item to one basket. postIDs gets the TurnID of each.
type (
	postInOrder struct{ Items string }
	notedPost   struct{ Item string }
)

var (
	reversedPosts atomic.Bool
	postIDs       sync.Map
)

func (m postInOrder) Call(_ *basket, self *banyan.Self) (bool, error) {
	items := strings.Split(m.Items, "")
	if reversedPosts.Load() {
		slices.Reverse(items)
	}
	for _, item := range items {
		if err := place.Post(self, baskets.Of("payouts"), notedPost{item}); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (m notedPost) Cast(b *basket, self *banyan.Self) error {
	postIDs.Store(m.Item, place.TurnID(self))
	b.Items = append(b.Items, m.Item)
	return nil
}

// requireItem is refused by an empty basket.
type requireItem struct{ Marked bool }

func (m requireItem) ReadOnly() bool { return m.Marked }

func (requireItem) Call(b *basket, _ *banyan.Self) (bool, error) {
	if len(b.Items) == 0 {
		return false, errNoItem
	}
	return true, nil
}

// countTwice reads another basket, and then makes a call to it that changes nothing.
type countTwice struct{ Of string }

func (m countTwice) Call(_ *basket, self *banyan.Self) (int, error) {
	n, err := countBy(self, "read-only", m.Of)
	if err == nil {
		_, err = countBy(self, "unmarked", m.Of)
	}
	return n, err
}

func init() {
	banyan.RegisterCall[requireItem]("%test_require_item")
	banyan.RegisterCall[countTwice]("%test_count_twice")
	banyan.RegisterCast[signUpPost]("%test_sign_up")
	banyan.RegisterCall[payVia]("%test_pay_via")
	banyan.RegisterCall[postInOrder]("%test_post_in_order")
	banyan.RegisterCast[notedPost]("%test_noted_post")
}

func TestRerunOfATurnDoesNotSeeItsOwnChange(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for _, way := range waysToCount {
			signUpRuns.Store(0)
			must(t, place.Post(c.On(0), baskets.Of("front"), signUpPost{way}))
			c.Pass(time.Minute)
			expectSignUp(t, c, way)
		}
	}, baskets, servicetest.FewShards())
}

// After a restart, the entry comes in a batch, and a batch that only reads is not split.
func TestBatchDoesNotSeeTheChangeOfItsEntry(t *testing.T) {
	var outage atomic.Bool
	consumer := func() place.Placed {
		return basketOrders.Consume("sign-up", func(ctx context.Context, batch []place.Logged[string]) error {
			for _, e := range batch {
				var err error
				if outage.Load() {
					err = errMailDown
				}
				if err := welcome(ctx, "read-only", e.Entry, err); err != nil {
					return err
				}
			}
			return nil
		})
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		outage.Store(true)
		for _, key := range []string{"a", "a"} {
			_, err := onBasket(c.On(0), "orders", "order", key)
			must(t, err)
			c.Pass(time.Second)
		}
		c.Kill(0)
		outage.Store(false)
		must(t, c.Restart(0))
		c.Pass(5 * time.Minute)
		expectSignUp(t, c, "a")
	}, baskets, consumer(), servicetest.FewShards())
}

// cardOrWallet adds an item to the basket "fallback" if the card has none to take. outage comes between the two.
func cardOrWallet(ctx context.Context, card string, outage error) error {
	if _, err := onBasket(ctx, card, "take", ""); !errors.Is(err, errNoItem) {
		return err
	}
	if outage != nil {
		return outage
	}
	return addItem(ctx, card+"/fallback", "a")
}

func TestReturnedRefusalIsKeptIfWorkHasBuiltOnIt(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		if err := cardOrWallet(ctx, w.key, nil); err != nil || w.attempt > 1 {
			return err
		}
		must(t, addItem(banyan.NodeOf(ctx).Context(context.Background()), w.key, "money"))
		return errNoItem
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key, "money")
		expectItems(t, c, key+"/fallback", "a")
	})
}

func TestRefusalIsKeptIfAnotherNodeHasBuiltOnIt(t *testing.T) {
	for name, outages := range map[string][]int32{"before": {1}, "after": {3}} {
		t.Run(name, func(t *testing.T) {
			var runs atomic.Int32
			withKeyedRoute(t, func(ctx context.Context) error {
				var outage error
				if slices.Contains(outages, runs.Add(1)) {
					outage = place.NotNow(errMailDown, time.Second)
				}
				return cardOrWallet(ctx, "card", outage)
			}, func(c *servicetest.Cluster, post func(int)) {
				post(0)
				post(1)
				must(t, addItem(c.On(0), "card", "money"))
				post(0)
				post(0)
				expectItems(t, c, "card", "money")
				expectItems(t, c, "card/fallback", "a")
			})
		})
	}
}

// The attempt after the crash fails between the refusal and what was built on it.
func TestRefusalIsKeptAfterACrashAndAnOutage(t *testing.T) {
	var attempts atomic.Int32
	job := place.Jobs("buy", func(ctx context.Context, card string) error {
		switch attempts.Add(1) {
		case 1:
			must(t, cardOrWallet(ctx, card, nil))
			<-ctx.Done()
			return ctx.Err()
		case 2:
			return cardOrWallet(ctx, card, errMailDown)
		}
		return cardOrWallet(ctx, card, nil)
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "card"))
		c.Pass(time.Second)
		must(t, addItem(c.On(0), "card", "money"))
		c.Kill(0)
		must(t, c.Restart(0))
		c.Pass(10 * time.Minute)
		if n := attempts.Load(); n != 3 {
			t.Errorf("got %d attempts, want 3", n)
		}
		expectItems(t, c, "card", "money")
		expectItems(t, c, "card/fallback", "a")
	}, baskets, job, servicetest.FewShards())
}

func TestCallIsTriedAgainAfterAnotherEffect(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		for range 3 {
			ok, err := banyan.Call(ctx, baskets.Of(w.key), chargeItem{})
			if ok || err != nil {
				return w.failsTwice(err, addItem(ctx, w.key+"/charged", "a"))
			}
			if _, err := banyan.Call(ctx, baskets.Of("front"), basketOp{Do: "add", Item: "money", Via: w.key}); err != nil {
				return err
			}
		}
		return place.Permanent(errNoItem)
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key)
		expectItems(t, c, key+"/charged", "a")
	})
}

func TestWaitNamesItsReplayedRead(t *testing.T) {
	job := place.Jobs("poll", func(ctx context.Context, key string) error {
		_, err := countBy(ctx, "read-only", key)
		if err := errors.Join(err, addItem(ctx, key, "asked")); err != nil {
			return err
		}
		return place.NotNow(errors.New("pending"), time.Second)
	}, place.Deadline(10500*time.Millisecond))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "k"))
		c.Pass(time.Minute)
		if got := fmt.Sprint(allDeadLetters(t, c)); !strings.Contains(got, "has read basket:k and then changed it") {
			t.Errorf("got %s", got)
		}
	}, baskets, job, servicetest.FewShards())
}

// The ids of a handler's own calls derive from the position of its call, so a reordered retry must not move that.
func TestFailedCallKeepsItsPosition(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		payees := []string{w.key + "/a", w.key + "/b"}
		payOutage.Store(w.attempt == 1)
		if w.attempt == 2 {
			slices.Reverse(payees)
		}
		for _, payee := range payees {
			if _, err := banyan.Call(ctx, baskets.Of("bank"), payVia{payee}); err != nil {
				return err
			}
		}
		return nil
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key+"/a", "paid")
		expectItems(t, c, key+"/b", "paid")
	})
}

// A second cluster stands for one that was restored from a backup of the time before the request.
func TestPostIDsDoNotDependOnTheOrderOfAMap(t *testing.T) {
	var ids [2][]string
	for i := range ids {
		reversedPosts.Store(i == 1)
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			_, err := banyan.Call(c.On(0), baskets.Of("front"), postInOrder{"cadb"}, place.Once("payday"))
			must(t, err)
			c.Pass(time.Second)
			expectItems(t, c, "payouts", "a", "b", "c", "d")
			for item := range strings.SplitSeq("abcd", "") {
				id, _ := postIDs.Load(item)
				ids[i] = append(ids[i], id.(string))
			}
		}, baskets, servicetest.FewShards())
	}
	if !slices.Equal(ids[0], ids[1]) || len(slices.Compact(slices.Sorted(slices.Values(ids[0])))) != 4 {
		t.Errorf("got the ids %q, and then %q", ids[0], ids[1])
	}
}

// withRoute passes f a function that sends one keyed request, and returns its status.
func withRoute(t *testing.T, route func(*http.Request) (int, error), f func(*servicetest.Cluster, func(method string) int)) {
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		f(c, func(method string) int {
			r := httptest.NewRequest(method, "/", nil)
			r.Header.Set("Idempotency-Key", "k")
			return c.Serve(0, r).Code
		})
	}, baskets, service.HTTP(func(*service.Service) http.Handler { return service.Handle(route) }), servicetest.FewShards())
}

func TestRepeatOfAPaidRequestSucceeds(t *testing.T) {
	for _, marked := range []bool{false, true} {
		withRoute(t, func(r *http.Request) (int, error) {
			if _, err := banyan.Call(r.Context(), baskets.Of("payer"), requireItem{marked}); err != nil {
				return 0, err
			}
			var options []banyan.CallOption
			if marked { // the route names its user only after its read
				options = append(options, service.OnceFor(r, "ann"))
			}
			if _, err := banyan.Call(r.Context(), baskets.Of("payer"), basketOp{Do: "take"}, options...); err != nil {
				return 0, err
			}
			return onBasket(r.Context(), "payee", "add", "money")
		}, func(c *servicetest.Cluster, send func(string) int) {
			must(t, addItem(c.On(0), "payer", "money"))
			for i := range 3 {
				if status := send("POST"); status != http.StatusOK {
					t.Errorf("marked %v, request %d: got %d", marked, i, status)
				}
			}
			expectItems(t, c, "payee", "money")
		})
	}
}

func TestRevokedSessionCannotRepeatItsRequest(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		withRoute(t, func(r *http.Request) (int, error) {
			if _, err := banyan.Call(r.Context(), baskets.Of("session"), requireItem{}); err != nil {
				return 0, err
			}
			visited := "visits"
			if r.Method == "GET" {
				visited = "session"
			}
			return onBasket(r.Context(), visited, "add", "seen")
		}, func(c *servicetest.Cluster, send func(string) int) {
			must(t, addItem(c.On(0), "session", "valid"))
			first := send(method)
			_, err := onBasket(c.On(0), "session", "clear", "")
			must(t, err)
			if repeat := send(method); first != http.StatusOK || repeat != http.StatusUnprocessableEntity {
				t.Errorf("%s: got %d and %d, want 200 and 422", method, first, repeat)
			}
		})
	}
}

func TestPollThroughAHandlerIsFreshAndLeavesBoundedRows(t *testing.T) {
	job := place.Jobs("poll", func(ctx context.Context, key string) error {
		n, err := banyan.Call(ctx, baskets.Of("front"), countTwice{key})
		if err == nil && n == 0 {
			return place.Continue(ctx, time.Second)
		}
		return errors.Join(err, addItem(ctx, "done", "done"))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "k"))
		c.Pass(10500 * time.Millisecond)
		before := len(backUp(t, c)) // only the backup has all rows
		c.Pass(100 * time.Second)
		if after := len(backUp(t, c)); after > before*5/4 {
			t.Errorf("got %d bytes after 10 polls, and %d after 110", before, after)
		}
		must(t, addItem(c.On(0), "k", "x"))
		c.Pass(time.Minute)
		expectItems(t, c, "done", "done")
	}, baskets, job, servicetest.FewShards())
}
