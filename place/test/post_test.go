// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// credit is a post. It fails while its note is in broken.
type credit struct {
	Cents int
	Note  string
}

var broken sync.Map

func (m credit) Cast(f *fund, _ *banyan.Self) error {
	f.Cents, f.Log = f.Cents+m.Cents, append(f.Log, m.Note)
	switch how, _ := broken.Load(m.Note); how {
	case "panic":
		panic("broken")
	case "error":
		return errors.New("broken")
	}
	return nil
}

// transfer sends Parts credits of one cent each.
type transfer struct {
	To    string
	Parts int
}

func (m transfer) Call(f *fund, self *banyan.Self) (int, error) {
	for i := range m.Parts {
		f.Cents--
		_ = place.Post(self, funds.Of(m.To), credit{1, strconv.Itoa(i)}) // an error fails the turn
	}
	return f.Cents, nil
}

func init() {
	banyan.RegisterCast[credit]("%fund_credit")
	banyan.RegisterCall[transfer]("%fund_transfer")
}

// familyRows counts the rows of the table of shards whose text has all the given parts.
func familyRows(t *testing.T, c *servicetest.Cluster, parts ...string) (n int) {
	t.Helper()
	ctx := c.On(0)
	must(t, db.At(banyan.NodeOf(ctx).Name()).Rows(ctx, "banyan_place_shards", "", "", func(r db.RowText) bool {
		if row := fmt.Sprint(r); !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(row, p) }) {
			n++
		}
		return true
	}))
	return n
}

func expectLog(t *testing.T, c *servicetest.Cluster, of banyan.Dest[*fund], want string) {
	t.Helper()
	if s, err := banyan.Call(c.On(0), of, readFund{}); err != nil || strings.Join(s.Notes, " ") != want {
		t.Errorf("the log is %q, %v, want %q", s.Notes, err, want)
	}
}

func deadLetters(t *testing.T, c *servicetest.Cluster) (list []place.DeadLetter) {
	t.Helper()
	for l, err := range place.At(c.Service(0).Node.Name()).DeadLetters(c.On(0)) {
		must(t, err)
		list = append(list, l)
	}
	return list
}

func TestPostsSurviveEveryCrash(t *testing.T) {
	needs.Time(t)
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		for range 5 {
			if _, err := banyan.Call(c.On(0), funds.Of("ann"), transfer{"bob", 3}, place.Once("a")); err == nil {
				return
			}
		}
		t.Error("the transfer keeps failing")
	}, func(c *servicetest.Cluster) error {
		s, err := banyan.Call(c.On(0), funds.Of("bob"), readFund{})
		if err == nil && strings.Join(s.Notes, "") != "012" {
			err = fmt.Errorf("the posts took effect as %q", s.Notes)
		}
		return errors.Join(err, hasCents(c, funds.Of("ann"), -3))
	}, funds)
}

// TestPostsThroughFaults has eight senders post to each other while five nodes are killed, drained and cut off.
func TestPostsThroughFaults(t *testing.T) {
	needs.Time(t)
	const senders = 8
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		var work sync.WaitGroup
		var sent [senders]int
		end := time.Now().Add(40 * time.Second)
		for i := range senders {
			work.Go(func() {
				for ; time.Now().Before(end); sent[i]++ {
					for {
						m := transfer{strconv.Itoa((i + 1) % senders), 3}
						if _, err := banyan.Call(c.On(0), funds.Of(strconv.Itoa(i)), m, place.Once(strconv.Itoa(sent[i]))); err == nil {
							break
						}
					}
					c.Pass(300 * time.Millisecond)
				}
			})
		}
		for round := 0; time.Now().Before(end); round++ {
			c.Pass(time.Duration(round*137) * time.Millisecond)
			node := max(c.Where(funds, strconv.Itoa(round)), 1)
			switch round % 3 {
			case 0:
				c.Kill(node)
			case 1:
				c.Sim.Isolate(fmt.Sprintf("n%d@sim", node))
				c.Pass(4 * time.Second)
				c.Sim.HealAll()
				continue
			}
			must(t, c.Restart(node))
		}
		work.Wait()
		c.Pass(20 * time.Second)
		for i := range senders {
			got := sent[(i+senders-1)%senders]
			must(t, hasCents(c, funds.Of(strconv.Itoa(i)), 3*(got-sent[i])))
			expectLog(t, c, funds.Of(strconv.Itoa(i)), strings.TrimSpace(strings.Repeat("0 1 2 ", got)))
		}
		if outbox, inbox := familyRows(t, c, "outbox"), familyRows(t, c, "inbox"); outbox != 0 || inbox > 100 || sent[0] < 20 {
			t.Errorf("%d rows in outboxes and %d in inboxes, after %v transfers", outbox, inbox, sent)
		}
	}, funds)
}

func TestPostsRollBackAndWait(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ann := funds.Of("ann")
		err := turnOf(c.On(0), ann, func(_ *fund, self *banyan.Self) error {
			return errors.Join(place.Post(self, reserve, credit{1, "rolled back"}), errDeclined)
		})
		expectError(t, err, "declined")
		err = turnOf(c.On(0), ann, func(f *fund, self *banyan.Self) error {
			f.Cents--
			_ = place.Post(self, funds.Of(""), credit{1, "nowhere"})
			return nil
		})
		if err == nil || hasCents(c, ann, 0) != nil {
			t.Error("a turn committed without its post")
		}
		must(t, turnOf(c.On(0), ann, func(_ *fund, self *banyan.Self) error {
			return errors.Join(place.Post(self, reserve, credit{1, "later"}, place.After(30*time.Second)),
				place.Post(self, reserve, credit{1, "soon"}, place.After(time.Second)), place.Post(self, reserve, credit{1, "now"}),
				place.Post(self, ann, credit{1, "itself"}), place.Delete(self))
		}))
		c.Pass(2 * time.Second)
		expectLog(t, c, reserve, "now soon")
		expectLog(t, c, ann, "") // its own post does not bring it back
		var work sync.WaitGroup
		for node := range 3 {
			c.Kill(node)
		}
		for node := range 3 {
			work.Go(func() { must(t, c.Restart(node)) })
		}
		work.Wait()
		c.Pass(30 * time.Second)
		expectLog(t, c, reserve, "now soon later")
	}, funds, reserve)
}

func TestPostFromOutside(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ann, d := funds.Of("ann"), c.Service(0).DB
		for node := range 3 {
			must(t, place.Post(c.On(node), ann, credit{1, strconv.Itoa(node)}))
			c.Pass(time.Millisecond)
		}
		must(t, place.Post(c.On(0), ann, credit{1, "delayed"}, place.After(10*time.Second)))
		orders, err := db.NewTable[int, bool](c.On(0), d, "orders")
		must(t, err)
		for i, result := range []error{errDeclined, nil} {
			if err := d.Update(c.On(0), func(tx *db.Tx) error {
				return errors.Join(orders.Put(tx, i, true), place.PostTx(tx, ann, credit{1, fmt.Sprint("tx", i)}), result)
			}); !errors.Is(err, result) {
				t.Fatal(err)
			}
		}
		c.Pass(100 * time.Millisecond)
		expectLog(t, c, ann, "0 1 2 tx1")
		holder := c.Where(funds, "ann")
		c.Sim.Isolate(fmt.Sprintf("n%d@sim", holder)) // so that the notification is lost
		must(t, place.Post(c.On((holder+1)%3), ann, credit{1, "polled"}))
		c.Pass(15 * time.Second)
		if s, err := banyan.Call(c.On((holder+1)%3), ann, readFund{}); s.Cents != 6 || err != nil {
			t.Errorf("got %v, %v", s, err)
		}
	}, funds)
}

func TestFailingPostBecomesDeadLetter(t *testing.T) {
	for how, kind := range map[string]*place.Kind[*fund]{"error": savedFunds, "panic": funds} {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			bob := kind.Of("bob")
			broken.Store("bad", how)
			defer broken.Delete("bad")
			must(t, turnOf(c.On(0), reserve, func(_ *fund, self *banyan.Self) error {
				return errors.Join(place.Post(self, bob, credit{1, "bad"}), place.Post(self, bob, credit{1, "bad"}), place.Post(self, bob, credit{1, "good"}))
			}))
			c.Pass(50 * time.Millisecond)
			expectLog(t, c, bob, "")
			c.Pass(10 * time.Second)
			expectLog(t, c, bob, "good")
			list, p := deadLetters(t, c), c.Service(0).Placer
			if len(list) != 2 || friend.Of[place.Placer]().Outbox(p).DeadLetters != 2 {
				t.Fatalf("%v, and %+v", list, friend.Of[place.Placer]().Outbox(p))
			}
			if l := list[0]; l.From != "reserve" || l.To != kind.Name()+":bob" || l.Attempts != 3 || !strings.Contains(l.Error, "broken") ||
				l.JSON != `{"Note":"bad","Cents":1}` {
				t.Errorf("got %+v", l)
			}
			broken.Delete("bad")
			at := place.At(c.Service(0).Node.Name())
			must(t, errors.Join(at.RetryDeadLetter(c.On(0), list[0].ID), at.DiscardDeadLetter(c.On(0), list[1].ID)))
			for _, id := range []string{list[0].ID, list[1].ID, "nonsense"} {
				if err := at.RetryDeadLetter(c.On(0), id); !errors.Is(err, place.ErrNoDeadLetter) {
					t.Errorf("%s: %v", id, err)
				}
			}
			c.Pass(time.Second)
			expectLog(t, c, bob, "good bad")
		}, kind, reserve)
	}
}

func TestFullOutboxPushesBack(t *testing.T) {
	needs.Time(t)
	stuck := place.Jobs("stuck", func(ctx context.Context, _ int) error { <-ctx.Done(); return ctx.Err() })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		add := func(key string) error {
			return turnOf(c.On(0), funds.Of(key), func(f *fund, self *banyan.Self) error {
				for i := range 4000 {
					_ = stuck.Add(self, i) // an error fails the turn
				}
				f.Cents++
				return nil
			})
		}
		must(t, errors.Join(add("ann"), add("ann")))
		if err := add("ann"); !errors.Is(err, place.ErrOutboxFull) {
			t.Errorf("got %v", err)
		}
		must(t, errors.Join(add("bob"), hasCents(c, funds.Of("ann"), 2)))
		if n := friend.Of[place.Placer]().Outbox(c.Service(0).Placer).Jobs; n != 12_000 {
			t.Errorf("%d jobs are waiting", n)
		}
	}, funds)
}

// postponed is a post that is never accepted.
type postponed struct {
	ID   int
	Full bool // otherwise it asks for a retry after a second
}

var postponements [2][8]atomic.Int32

func (m postponed) Cast(*fund, *banyan.Self) error {
	if m.Full {
		postponements[0][m.ID].Add(1)
		return place.ErrOutboxFull
	}
	postponements[1][m.ID].Add(1)
	return place.NotNow(errors.New("not yet"), time.Second)
}

func init() { banyan.RegisterCast[postponed]("%fund_postponed") }

func TestPauseGrowsUnderBackPressure(t *testing.T) {
	needs.Time(t)
	const seconds = 120
	postponements = [2][8]atomic.Int32{}
	var jobRuns atomic.Int32
	blocked := place.Jobs("blocked", func(context.Context, int) error {
		jobRuns.Add(1)
		return place.ErrOutboxFull
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		must(t, turnOf(c.On(0), funds.Of("ann"), func(_ *fund, self *banyan.Self) error {
			for id := range postponements[0] { // enough for receivers on all nodes
				_ = place.Post(self, funds.Of(fmt.Sprint("full", id)), postponed{id, true}) // an error fails the turn
				_ = place.Post(self, funds.Of(fmt.Sprint("asked", id)), postponed{id, false})
			}
			return blocked.Add(self, 0)
		}))
		c.Pass(seconds * time.Second)

		expectFew := func(what string, attempts int32) {
			if attempts < seconds/6 || attempts > seconds/3 {
				t.Errorf("%s had %d attempts", what, attempts)
			}
		}
		expectFew("the job", jobRuns.Load())
		for id := range postponements[0] {
			expectFew("a post", postponements[0][id].Load())
			if attempts := postponements[1][id].Load(); attempts < seconds*3/4 {
				t.Errorf("a post that asked for each second had %d attempts", attempts)
			}
		}
	}, funds, blocked)
}

func TestJobs(t *testing.T) {
	var mu sync.Mutex
	var running, most int
	attempts, ids := map[string]int{}, map[string]string{}
	mail := place.Jobs("mail", func(ctx context.Context, to string) error {
		mu.Lock()
		running++
		attempts[to], most = attempts[to]+1, max(most, running)
		if id := ids[to]; id != "" && id != place.JobID(ctx) {
			t.Errorf("the id of %s has changed", to)
		}
		ids[to] = place.JobID(ctx)
		n := attempts[to]
		mu.Unlock()
		defer func() { mu.Lock(); running--; mu.Unlock() }()
		pass(time.Second)
		switch {
		case to == "flaky" && n == 1, to == "dead" && n <= 3:
			return errors.New("refused")
		case to == "flaky" && n == 2:
			panic("broken")
		case to == "slow" && n == 1:
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}, place.Concurrency(2), place.JobTimeout(5*time.Second), place.MaxAttempts(3))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, to := range []string{"a", "b", "c", "flaky", "slow", "dead", "rolled back"} {
			_ = turnOf(c.On(0), funds.Of(to), func(_ *fund, self *banyan.Self) error { // the last one fails
				if err := mail.Add(self, to); err != nil || to != "rolled back" {
					return err
				}
				return errDeclined
			})
		}
		c.Pass(30 * time.Second)
		list := deadLetters(t, c)
		if len(list) != 1 || list[0].Name != "mail" || list[0].JSON != `"dead"` {
			t.Fatalf("got %+v", list)
		}
		must(t, place.At(c.Service(0).Node.Name()).RetryDeadLetter(c.On(0), list[0].ID))
		c.Pass(10 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if got := fmt.Sprint(attempts); got != "map[a:1 b:1 c:1 dead:4 flaky:3 slow:2]" || most != 2 || familyRows(t, c, "outbox") != 0 {
			t.Errorf("attempts: %s; %d at a time", got, most)
		}
	}, funds, mail)
}

func TestJobsRunAfterCrashAndOnceInDrain(t *testing.T) {
	needs.Time(t)
	var began, finished atomic.Int64
	slow := place.Jobs("slow", func(ctx context.Context, _ int) error {
		began.Add(1)
		select {
		case <-time.After(2 * time.Second):
			finished.Add(1)
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for i, stop := range []func(int){func(int) {}, c.Kill} {
			must(t, turnOf(c.On(0), funds.Of("ann"), func(_ *fund, self *banyan.Self) error { return slow.Add(self, i) }))
			c.Pass(100 * time.Millisecond)
			node := c.Where(funds, "ann")
			stop(node)
			must(t, c.Restart(node))
			c.Pass(10 * time.Second)
			if began.Load() != int64(1+2*i) || finished.Load() != int64(1+i) {
				t.Errorf("%d runs began, and %d finished", began.Load(), finished.Load())
			}
		}
	}, funds)
}
