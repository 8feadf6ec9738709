// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// The programs of this file pass no safety option, and mark no message.

// basket is a list of items, and has a log with an entry for each piece of work.
type basket struct{ Items []string }

var (
	basketOrders = place.Log[string]("orders")
	baskets      = place.Entities("basket", func(context.Context, *banyan.Self) (*basket, error) { return &basket{}, nil },
		place.Transactional(), basketOrders)
	errNoItem = errors.New("the basket is empty")
)

// basketOp is one type for reads and writes, so that all of them are one series.
type basketOp struct {
	Do, Item string
	Via      string // the key to which it is passed on, or ""
	At       time.Time
}

func (m basketOp) Call(b *basket, self *banyan.Self) (int, error) {
	if m.Via != "" {
		return banyan.Call(self, baskets.Of(m.Via), basketOp{Do: m.Do, Item: m.Item})
	}
	switch m.Do {
	case "add":
		b.Items = append(b.Items, m.Item)
	case "clear":
		b.Items = nil
	case "take":
		if len(b.Items) == 0 {
			return 0, errNoItem
		}
		b.Items = b.Items[1:]
	case "order":
		return 0, basketOrders.Append(self, m.Item)
	}
	return len(b.Items), nil
}

type basketPost struct {
	Item string
	At   time.Time
}

func (m basketPost) Cast(b *basket, _ *banyan.Self) error {
	b.Items = append(b.Items, m.Item)
	return nil
}

func init() {
	banyan.RegisterCall[basketOp]("%test_basket_op")
	banyan.RegisterCast[basketPost]("%test_basket_post")
	banyan.RegisterError("test.no_item", errNoItem)
}

func onBasket(ctx context.Context, key, do, item string) (int, error) {
	return banyan.Call(ctx, baskets.Of(key), basketOp{Do: do, Item: item, At: time.Now()})
}

func addItem(ctx context.Context, key, item string) error {
	_, err := onBasket(ctx, key, "add", item)
	return err
}

func expectItems(t *testing.T, c *servicetest.Cluster, key string, want ...string) {
	t.Helper()
	b, found, err := baskets.Peek(c.On(0), key)
	must(t, err)
	var got []string
	if found {
		got = slices.Sorted(slices.Values(b.Items))
	}
	if !slices.Equal(got, want) {
		t.Errorf("basket %s: got %q, want %q", key, got, want)
	}
}

var errMailDown = errors.New("the mail server is down")

// someWork is what a test's function knows about its run.
type someWork struct {
	key     string // of its own basket
	attempt int
	db      *db.DB
}

// failsTwice is the end of work that meets an outage after it has sent its messages.
func (w someWork) failsTwice(errs ...error) error {
	if err := errors.Join(errs...); err != nil || w.attempt > 2 {
		return err
	}
	return errMailDown
}

// inEachWork runs f as a job, a step and a consumer, on two nodes. check is called for each while they are running.
func inEachWork(t *testing.T, f func(context.Context, someWork) error, check func(*testing.T, *servicetest.Cluster, string), more ...place.Placed) {
	for _, kind := range []string{"job", "step", "consumer"} {
		t.Run(kind, func(t *testing.T) {
			var attempts atomic.Int32
			var cluster *servicetest.Cluster
			run := func(ctx context.Context, key string) error {
				w := someWork{key: key, attempt: int(attempts.Add(1)), db: cluster.Service(0).DB}
				if banyan.NodeOf(ctx) != cluster.Service(0).Node {
					w.db = cluster.Service(1).DB
				}
				return f(ctx, w)
			}
			job := place.Jobs("work", run)
			flow := workflow.Define("work", func(r *workflow.Run, key string) (bool, error) {
				return workflow.Step(r, "work", func(ctx context.Context, key string) (bool, error) { return true, run(ctx, key) }, key)
			})
			consumer := basketOrders.Consume("work", func(ctx context.Context, batch []place.Logged[string]) error {
				return run(ctx, batch[0].Entry)
			})
			servicetest.Run(t, 2, func(c *servicetest.Cluster) {
				cluster = c
				switch kind {
				case "job":
					must(t, job.Enqueue(c.On(0), kind))
				case "step":
					must(t, flow.Start(c.On(0), "1", kind))
				default:
					_, err := onBasket(c.On(0), "orders", "order", kind)
					must(t, err)
				}
				c.Pass(10 * time.Second)
				check(t, c, kind)
			}, append(more, baskets, job, flow, consumer, servicetest.FewShards())...)
		})
	}
}

func TestRetriedWorkSendsOnce(t *testing.T) {
	follow := place.Jobs("follow", func(ctx context.Context, m basketPost) error { return addItem(ctx, m.Item, "job") })
	inEachWork(t, func(ctx context.Context, w someWork) error {
		to := baskets.Of(w.key)
		ref, err := to.Resolve(ctx)
		if err == nil {
			_, err = banyan.Call(ctx, ref, basketOp{Do: "add", Item: "ref"})
		}
		return w.failsTwice(err,
			addItem(ctx, w.key, "call"),
			addItem(ctx, w.key, "call"),
			addItem(ctx, w.key+"/id", place.NewID(ctx)),
			place.Post(ctx, to, basketPost{"post", time.Now()}),
			place.Post(ctx, to, basketPost{"post", time.Now()}),
			follow.Enqueue(ctx, basketPost{w.key, time.Now()}),
			follow.Enqueue(ctx, basketPost{w.key, time.Now()}),
			w.db.Update(ctx, func(tx *db.Tx) error {
				return errors.Join(
					place.Post(tx.Context(), to, basketPost{Item: "tx"}),
					place.PostTx(tx, to, basketPost{Item: "tx"}))
			}))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key, "call", "call", "job", "job", "post", "post", "ref", "tx", "tx")
		if n, err := onBasket(c.On(0), key+"/id", "count", ""); n != 1 || err != nil {
			t.Errorf("got %d ids, %v, want one", n, err)
		}
	}, follow)
}

func TestRetriedWorkStartsAndSignalsOnce(t *testing.T) {
	const item workflow.Signal[basketPost] = "item"
	collect := workflow.Define("collect", func(r *workflow.Run, first basketPost) (int, error) {
		for i := 0; ; i++ {
			round := r.Scope(fmt.Sprint(i))
			m, err := workflow.Await(round, item, 0)
			if err == nil {
				_, err = workflow.Call(round, "add", baskets.Of(first.Item), basketOp{Do: "add", Item: m.Item})
			}
			if err != nil {
				return 0, err
			}
		}
	})
	inEachWork(t, func(ctx context.Context, w someWork) error {
		send := func(ctx context.Context, id string) error {
			return errors.Join(collect.Start(ctx, id, basketPost{w.key, time.Now()}), item.Send(ctx, collect.Of(id), basketPost{id, time.Now()}))
		}
		err := errors.Join(send(ctx, "call"), w.db.Update(ctx, func(tx *db.Tx) error { return send(tx.Context(), "tx") }))
		if err != nil {
			t.Errorf("attempt %d: %v", w.attempt, err)
		}
		return w.failsTwice()
	}, func(t *testing.T, c *servicetest.Cluster, key string) { expectItems(t, c, key, "call", "tx") }, collect)
}

func TestRetriedWorkMayRangeOverAMap(t *testing.T) {
	items := strings.Split("abcdefghijkl", "")
	inEachWork(t, func(ctx context.Context, w someWork) error {
		counts := map[string]int{}
		for _, item := range items {
			counts[item] = 2
		}
		var errs []error
		for item, n := range counts {
			for range n {
				errs = append(errs, addItem(ctx, w.key, item), place.Post(ctx, baskets.Of(w.key+"/posts"), basketPost{Item: item}))
			}
		}
		return w.failsTwice(errs...)
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		want := slices.Sorted(slices.Values(slices.Concat(items, items)))
		expectItems(t, c, key, want...)
		expectItems(t, c, key+"/posts", want...)
	})
}

func TestAnotherMessageInARetryIsRefused(t *testing.T) {
	var mu sync.Mutex
	refused := map[string]int{}
	inEachWork(t, func(ctx context.Context, w someWork) error {
		id := rand.Text()
		for _, err := range []error{addItem(ctx, w.key, id), place.Post(ctx, baskets.Of(w.key), basketPost{Item: id})} {
			if errors.Is(err, place.ErrKeyReused) {
				mu.Lock()
				refused[w.key]++
				mu.Unlock()
			}
		}
		return w.failsTwice()
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		mu.Lock()
		defer mu.Unlock()
		if n, err := onBasket(c.On(0), key, "count", ""); n != 2 || err != nil || refused[key] != 4 {
			t.Errorf("got %d items, %v and %d refusals, want 2 and 4", n, err, refused[key])
		}
	})
}

func TestOnceNamesANewMessage(t *testing.T) {
	follow := place.Jobs("follow", func(ctx context.Context, key string) error { return addItem(ctx, key, "job") })
	inEachWork(t, func(ctx context.Context, w someWork) error {
		item := fmt.Sprint(w.key, min(w.attempt, 2)) // a cursor
		_, err := banyan.Call(ctx, baskets.Of(w.key), basketOp{Do: "add", Item: "call"}, place.Once("call "+item))
		return w.failsTwice(err,
			place.Post(ctx, baskets.Of(w.key), basketPost{Item: "post"}, place.Once("post "+item)),
			follow.Enqueue(ctx, w.key, place.Once(item)))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key, "call", "call", "job", "job", "post", "post")
	}, follow)
}

func TestWorkPollsWithAnUnmarkedRead(t *testing.T) {
	for name, via := range map[string]string{"direct": "", "forwarded": "front"} {
		t.Run(name, func(t *testing.T) {
			inEachWork(t, func(ctx context.Context, w someWork) error {
				to, count := w.key, basketOp{Do: "count"}
				if via != "" {
					to, count.Via = via, w.key
				}
				if err := addItem(ctx, w.key, "asked"); err != nil {
					return err
				}
				n, err := banyan.Call(ctx, baskets.Of(to), count)
				err = errors.Join(err, addItem(ctx, w.key+"/status", "waiting"))
				if err != nil {
					return err
				}
				if n < 2 {
					return place.NotNow(errors.New("not ready"), time.Second)
				}
				return addItem(ctx, w.key+"/done", "done")
			}, func(t *testing.T, c *servicetest.Cluster, key string) {
				expectItems(t, c, key+"/done")
				must(t, addItem(c.On(0), key, "answer"))
				c.Pass(10 * time.Second)
				expectItems(t, c, key, "answer", "asked")
				expectItems(t, c, key+"/done", "done")
			})
		})
	}
}

func TestNumberOfPollsShiftsNoWrite(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		var errs []error
		for range []int{2, 5, 1}[w.attempt-1] {
			_, err := onBasket(ctx, w.key, "count", "")
			errs = append(errs, err)
		}
		return w.failsTwice(append(errs, addItem(ctx, w.key, "a"), addItem(ctx, w.key, "b"))...)
	}, func(t *testing.T, c *servicetest.Cluster, key string) { expectItems(t, c, key, "a", "b") })
}

func TestWriteWithoutEffectDoesNotUndoALaterOne(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		n, cleared := onBasket(ctx, w.key, "clear", "")
		_, clearedToo := onBasket(ctx, w.key+"/posts", "clear", "")
		if n != 0 {
			t.Errorf("attempt %d: got %d items after the clearing", w.attempt, n)
		}
		return w.failsTwice(cleared, clearedToo, addItem(ctx, w.key, "a"), place.Post(ctx, baskets.Of(w.key+"/posts"), basketPost{Item: "a"}))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key, "a")
		expectItems(t, c, key+"/posts", "a")
	})
}

func TestRefusalIsKeptIfWorkHasBuiltOnIt(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		_, err := onBasket(ctx, w.key, "take", "")
		if errors.Is(err, errNoItem) {
			err = addItem(ctx, w.key+"/fallback", "a")
		}
		// Others fill the basket meanwhile.
		return w.failsTwice(err, addItem(banyan.NodeOf(ctx).Context(context.Background()), w.key, "b"))
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		expectItems(t, c, key, "b", "b", "b")
		expectItems(t, c, key+"/fallback", "a")
	})
}

func TestRefusalThatFailsWorkIsAskedAgain(t *testing.T) {
	inEachWork(t, func(ctx context.Context, w someWork) error {
		between := addItem(ctx, w.key+"/between", "a")
		_, first := onBasket(ctx, w.key, "take", "")
		if first != nil {
			_, _ = onBasket(ctx, w.key, "count", "") // it has no effect either
			return errors.New("declined")
		}
		_, second := onBasket(ctx, w.key+"/2", "take", "")
		return errors.Join(between, second)
	}, func(t *testing.T, c *servicetest.Cluster, key string) {
		must(t, errors.Join(addItem(c.On(0), key, "a"), addItem(c.On(0), key+"/2", "a")))
		c.Pass(2 * time.Minute)
		expectItems(t, c, key)
		expectItems(t, c, key+"/2")
		expectItems(t, c, key+"/between", "a")
	})
}

func TestConsumerSendsOncePerEntry(t *testing.T) {
	var calls atomic.Int32
	consumer := basketOrders.Consume("count", func(ctx context.Context, batch []place.Logged[string]) error {
		for range batch {
			if err := place.Post(ctx, baskets.Of("all"), basketPost{Item: "x"}); err != nil {
				return err
			}
		}
		if calls.Add(1)%7 == 0 && calls.Load() < 30 {
			return errMailDown
		}
		return nil
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for i := range 20 {
			_, err := onBasket(c.On(0), fmt.Sprint(i%3), "order", "")
			must(t, err)
		}
		c.Pass(time.Minute)
		expectItems(t, c, "all", slices.Repeat([]string{"x"}, 20)...)
	}, baskets, consumer, servicetest.FewShards())
}

func TestLateRetryOfAnEntryIsRefused(t *testing.T) {
	var refused atomic.Bool
	consumer := basketOrders.Consume("points", func(ctx context.Context, _ []place.Logged[string]) error {
		err := addItem(ctx, "points", "x")
		refused.Store(errors.Is(err, banyan.ErrReplyLost))
		return place.Permanent(errors.Join(err, errMailDown))
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		_, err := onBasket(c.On(0), "a", "order", "")
		must(t, err)
		for range 2 {
			c.Pass(35 * 24 * time.Hour)
			letters := allDeadLetters(t, c)
			if len(letters) != 1 {
				t.Fatalf("got the dead letters %+v", letters)
			}
			must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letters[0].ID))
			c.Pass(time.Minute)
			if !refused.Load() {
				t.Error("the call was not refused")
			}
		}
		expectItems(t, c, "points", "x")
	}, baskets, consumer, servicetest.FewShards())
}

func TestEachRoundOfAJobIsNewWork(t *testing.T) {
	var attempts atomic.Int32
	job := place.Jobs("drip", func(ctx context.Context, key string) error {
		attempt := attempts.Add(1)
		switch err := addItem(ctx, key, "x"); {
		case err != nil, attempt == 6:
			return err
		case attempt%2 == 1: // each round fails once
			return errMailDown
		}
		return place.Continue(ctx, time.Second)
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), "a"))
		c.Pass(time.Minute)
		expectItems(t, c, "a", "x", "x", "x")
	}, baskets, job, servicetest.FewShards())
}

// fillFromCursor posts five equal items, and fails once after the third. The last two then look like repeats.
func fillFromCursor(ctx context.Context, key string, cursor *atomic.Int32, failed *atomic.Bool) error {
	for ; cursor.Load() < 5; cursor.Add(1) {
		if cursor.Load() == 3 && !failed.Swap(true) {
			return errMailDown
		}
		if err := place.Post(ctx, baskets.Of(key), basketPost{Item: "x"}); err != nil {
			return err
		}
	}
	return nil
}

const resumedText = "its retry did not start from the top"

// strictReports collects what would fail the test.
func strictReports(c *servicetest.Cluster) *events {
	reported := new(events)
	nodelocal.Set[turn.Strict](c.Service(0).Node, func(err error) { reported.add(err.Error()) })
	return reported
}

func TestJobThatResumesIsADeadLetter(t *testing.T) {
	for _, continues := range []bool{false, true} {
		var cursor atomic.Int32
		var failed, repaired atomic.Bool
		job := place.Jobs("fill", func(ctx context.Context, key string) error {
			if err := fillFromCursor(ctx, key, &cursor, &failed); err != nil || !continues || repaired.Load() {
				return err
			}
			return place.Continue(ctx, time.Second)
		})
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			reported := strictReports(c)
			must(t, job.Enqueue(c.On(0), "a"))
			c.Pass(time.Minute)
			if got := reported.all(); len(got) != 1 || !strings.Contains(got[0], `job "fill": `+resumedText) {
				t.Errorf("got the reports %q", got)
			}
			letters := allDeadLetters(t, c)
			if len(letters) != 1 || !strings.Contains(letters[0].Error, resumedText) || !strings.Contains(letters[0].Error, "place.Once") {
				t.Fatalf("got the dead letters %+v", letters)
			}
			cursor.Store(0)
			repaired.Store(true)
			must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), letters[0].ID))
			c.Pass(time.Minute)
			expectItems(t, c, "a", "x", "x", "x", "x", "x")
		}, baskets, job, servicetest.FewShards())
	}
}

type startFill struct{ Key string }

var (
	fillCursor atomic.Int32
	fillFailed atomic.Bool
	fillJob    = place.Jobs("reported_fill", func(ctx context.Context, key string) error {
		return fillFromCursor(ctx, key, &fillCursor, &fillFailed)
	}, place.OnFailure(func(string, error) basketPost { return basketPost{Item: "compensated"} }))
)

func (m startFill) Call(_ *basket, self *banyan.Self) (bool, error) {
	return true, fillJob.Add(self, m.Key)
}

func TestJobThatResumesIsNotReportedAsFailed(t *testing.T) {
	banyan.RegisterCall[startFill]("%test_start_fill")
	fillCursor.Store(0)
	fillFailed.Store(false)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		strictReports(c)
		_, err := banyan.Call(c.On(0), baskets.Of("sender"), startFill{"a"})
		must(t, err)
		c.Pass(time.Minute)
		expectItems(t, c, "sender")
		if letters := allDeadLetters(t, c); len(letters) != 1 {
			t.Errorf("got the dead letters %+v", letters)
		}
	}, baskets, fillJob, servicetest.FewShards())
}

func TestStepThatResumesParksItsRun(t *testing.T) {
	var cursor atomic.Int32
	var failed, undone atomic.Bool
	flow := workflow.Define("fill", func(r *workflow.Run, key string) (bool, error) {
		return workflow.Step(r, "fill", func(ctx context.Context, key string) (bool, error) {
			return true, fillFromCursor(ctx, key, &cursor, &failed)
		}, key, workflow.UndoByID(func(context.Context, string, string) error {
			undone.Store(true)
			return nil
		}))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		reported := strictReports(c)
		must(t, flow.Start(c.On(0), "1", "a"))
		c.Pass(10 * time.Minute)
		info, err := flow.Of("1").Get(c.On(0))
		must(t, err)
		if info.Status != workflow.Parked || !strings.Contains(info.Problem, resumedText) || len(reported.all()) != 1 {
			t.Fatalf("got %+v, and the reports %q", info, reported.all())
		}
		must(t, flow.Of("1").Settle(c.On(0), "fill", true, []byte("true")))
		if done, err := flow.Wait(c.On(0), "1"); !done || err != nil || undone.Load() {
			t.Errorf("got %t, %v; undone: %t", done, err, undone.Load())
		}
	}, baskets, flow, servicetest.FewShards())
}

// The retry skips an item that is done, and repeats one after a new one, as the order of a map or of goroutines has it.
func TestRetryMaySkipWhatIsDone(t *testing.T) {
	job := place.Jobs("fill", func(ctx context.Context, _ string) error {
		if place.Attempt(ctx) == 1 {
			return errors.Join(addItem(ctx, "a", "x"), addItem(ctx, "b", "x"), errMailDown)
		}
		return errors.Join(addItem(ctx, "c", "x"), addItem(ctx, "b", "x"))
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, job.Enqueue(c.On(0), ""))
		c.Pass(time.Minute)
		for _, key := range []string{"a", "b", "c"} {
			expectItems(t, c, key, "x")
		}
		if letters := allDeadLetters(t, c); len(letters) != 0 {
			t.Errorf("got the dead letters %+v", letters)
		}
	}, baskets, job, servicetest.FewShards())
}

func TestWorkSendsOnceAtEveryCrash(t *testing.T) {
	job := place.Jobs("refund", func(ctx context.Context, key string) error {
		_, err := onBasket(ctx, key, "clear", "")
		return errors.Join(err, addItem(ctx, key, "call"), place.Post(ctx, baskets.Of(key), basketPost{Item: "post"}))
	})
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		for job.Enqueue(c.On(0), "a", place.Once("1")) != nil {
			c.Pass(time.Second)
		}
	}, func(c *servicetest.Cluster) error {
		b, found, err := baskets.Peek(c.On(0), "a")
		if !found || !slices.Equal(b.Items, []string{"call", "post"}) {
			return fmt.Errorf("got %+v, %v", b, err)
		}
		return nil
	}, baskets, job, servicetest.FewShards())
}
