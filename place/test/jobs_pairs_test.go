// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

func TestMovesAreNoDeaths(t *testing.T) {
	needs.Time(t)
	k := place.Entities("turnstile", func(context.Context, *banyan.Self) (*turnstile, error) {
		return &turnstile{Machine: statem.In(false)}, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		to := k.Of("x")
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Post(self, to, pushTurnstile{}) })
		for range 4 {
			c.Pass(time.Second)
			c.Move(funds, "a", (c.Where(funds, "a")+1)%3)
		}
		c.Pass(time.Second)
		_, err := banyan.Call(c.On(0), to, unlockTurnstile{})
		must(t, err)
		c.Pass(30 * time.Second)
		n, err := banyan.Call(c.On(0), to, countEntries{})
		if dead := deadLetters(t, c); n != 1 || err != nil || len(dead) > 0 {
			t.Error(n, err, dead)
		}
	}, k, funds)
}

type ratchet struct {
	statem.Machine[int]
}

func (d *ratchet) Snapshot() (int, []byte, error) { return 1, []byte{byte(d.State())}, nil }
func (d *ratchet) Restore(_ int, b []byte) error  { d.Machine = statem.In(int(b[0])); return nil }

type lateReminder struct{}
type ratchetStep struct{}
type setLateReminder struct{}

var lateFired atomic.Int64

func (lateReminder) Cast(d *ratchet, _ *banyan.Self) error {
	if d.State() < 8 {
		return d.Postpone()
	}
	lateFired.Add(1)
	return nil
}
func (ratchetStep) Call(d *ratchet, _ *banyan.Self) (bool, error) {
	d.Next(d.State() + 1)
	return true, nil
}
func (setLateReminder) Call(d *ratchet, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "r", time.Now().Add(time.Second), lateReminder{})
}
func init() {
	place.RegisterReminder[lateReminder]("%test_ratchet_rem")
	banyan.RegisterCall[ratchetStep]("%test_ratchet_step")
	banyan.RegisterCall[setLateReminder]("%test_ratchet_set")
}

func TestPostponedReminderIsNoPoison(t *testing.T) {
	needs.Time(t)
	k := place.Entities("flip", func(context.Context, *banyan.Self) (*ratchet, error) {
		return &ratchet{Machine: statem.In(0)}, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		_, err := banyan.Call(c.On(0), k.Of("x"), setLateReminder{})
		must(t, err)
		c.Pass(2 * time.Second)
		c.Move(k, "x", (c.Where(k, "x")+1)%3)
		c.Pass(time.Second)
		for range 8 {
			go func() { _, _ = banyan.Call(c.On(0), k.Of("x"), ratchetStep{}) }() // the reminder shows the result
		}
		c.Pass(10 * time.Second)
		if lateFired.Swap(0) != 1 {
			t.Error("it has not fired once:", deadLetters(t, c))
		}
	}, k)
}

func TestReplacedJobsUseNoRate(t *testing.T) {
	needs.Time(t)
	var ran events
	job := ran.job("pair_rate", place.Rate(1, 10*time.Second))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		addJobs(t, c, funds.Of("a"), job, "first", 1)
		c.Pass(time.Second)
		for i := range 10 {
			inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return job.Add(self, fmt.Sprint(i), place.Named("n")) })
		}
		c.Pass(time.Second)
		if n := c.Service(0).Placer.Outbox().Jobs; n > 2 {
			t.Errorf("%d jobs are counted", n)
		}
		c.Pass(10 * time.Second)
		ran.expect(t, "first", "9")
	}, funds, job)
}

func TestLimitOnWorkersOutlivesTheHolder(t *testing.T) {
	needs.Time(t)
	for victim := range 3 {
		var g gauge
		kind := place.Entities("pair_l", zeroState[fund], place.Transactional(), place.Shards(6))
		job := place.Jobs("pair_work", func(ctx context.Context, _ string) error { return g.work(ctx, "", 30*time.Second) }, place.Role("worker"), place.Limit(3))
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			c.AddWithRoles("worker")
			c.Pass(10 * time.Second)
			var first string
			for i := 0; first == "" && i < 100; i++ {
				if c.Where(kind, fmt.Sprint(i)) == victim {
					first = fmt.Sprint(i)
				}
			}
			addJobs(t, c, kind.Of(first), job, "", 3)
			c.Pass(time.Second)
			for i := range 12 {
				addJobs(t, c, kind.Of(fmt.Sprint(i)), job, "", 3)
			}
			c.Pass(time.Second)
			c.Kill(victim)
			c.Pass(15 * time.Second)
			if peak, _ := g.read("all"); peak != 3 {
				t.Errorf("after the kill of node %d, %d ran at a time", victim, peak)
			}
		}, kind, job)
	}
}

func TestStuckJobOnWorkerKeepsItsPermit(t *testing.T) {
	needs.Time(t)
	var g gauge
	job := place.Jobs("pair_stuck", func(ctx context.Context, _ string) error { return g.work(context.Background(), "", 10*time.Second) }, place.Role("worker"), place.Limit(1), place.JobTimeout(time.Second), place.MaxAttempts(3))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.AddWithRoles("worker")
		addJobs(t, c, funds.Of("a"), job, "", 1)
		c.Pass(30 * time.Second)
		if peak, _ := g.read("all"); peak != 1 {
			t.Errorf("%d ran at a time", peak)
		}
	}, funds, job)
}

func TestDelayedPostsKeepTheirPlace(t *testing.T) {
	needs.Time(t)
	var got events
	var stuck atomic.Bool
	stuck.Store(true)
	kind := place.Entities("reader", zeroState[fund], place.Transactional(), place.Shards(1))
	mk := func(i any) postedTurn {
		return newPostedTurn(func(*fund, *banyan.Self) error {
			if stuck.Load() {
				return place.RetryAfter(errors.New("later"), time.Second)
			}
			got.add(i)
			return nil
		})
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, kind.Of("a"), func(self *banyan.Self) (err error) {
			for i := 0; i < 600 && err == nil; i++ {
				err = place.Post(self, kind.Of("slow"), mk(i), place.After(time.Second))
			}
			return err
		})
		c.Pass(5 * time.Second)
		inTurn(t, c, kind.Of("a"), func(self *banyan.Self) error {
			return errors.Join(place.Post(self, kind.Of("slow"), mk("last")), place.Post(self, kind.Of("b"), credit{1, "healthy"}, place.After(time.Second)))
		})
		c.Pass(30 * time.Second)
		expectLog(t, c, kind.Of("b"), "healthy")
		stuck.Store(false)
		c.Pass(20 * time.Second)
		if i := slices.Index(got.all(), "last"); i != 600 {
			t.Errorf("the last post was number %d", i)
		}
	}, kind)
}

func TestPoisonPostSparesJobsOfItsReceiver(t *testing.T) {
	needs.Time(t)
	checkPoisonPost(t, 3*time.Second)
}

func TestPostThatKillsItsNodeJustAfterItsTimeout(t *testing.T) {
	needs.Time(t)
	checkPoisonPost(t, 10*time.Second+50*time.Millisecond)
}

// checkPoisonPost runs a job alongside a post whose handler kills its node after a delay.
func checkPoisonPost(t *testing.T, delay time.Duration) {
	var g gauge
	var done events
	var victims chan banyan.Atom
	m := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		pass(delay)
		victims <- self.Node().Name()
		<-self.Context().Done()
		return errors.New("x")
	})
	innocent := place.Jobs("pair_inn", func(ctx context.Context, _ string) error {
		err := g.work(ctx, "", 40*time.Second)
		if err == nil {
			done.add("innocent")
		}
		return err
	})
	send := place.Entities("pair_send", zeroState[fund], place.Transactional(), place.Shards(1), place.Role("front"))
	recv := place.Entities("pair_recv", zeroState[fund], place.Transactional(), place.Shards(1), place.Role("back"))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		victims = make(chan banyan.Atom, 100)
		c.AddWithRoles("front")
		c.AddWithRoles("back")
		c.Pass(5 * time.Second)
		addJobs(t, c, recv.Of("a"), innocent, "", 1)
		inTurn(t, c, send.Of("a"), func(self *banyan.Self) error { return place.Post(self, recv.Of("b"), m) })
		deaths := 0
		for quiet := false; !quiet && deaths < 10; {
			select {
			case v := <-victims:
				deaths++
				c.Kill(c.Number(v))
				must(t, c.Restart(c.Number(v)))
			case <-time.After(90 * time.Second):
				quiet = true
			}
		}
		if dead := deadLetters(t, c); deaths > 4 || len(dead) != 1 || len(done.all()) != 1 {
			t.Errorf("%d deaths, done: %v, dead: %+v", deaths, done.all(), dead)
		}
	}, recv, send, innocent)
}

func TestLargeJobsFillTheConcurrency(t *testing.T) {
	var g gauge
	job := place.Jobs("large", func(ctx context.Context, _ string) error { return g.work(ctx, "", time.Second) })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for range 20 {
			addJobs(t, c, funds.Of("a"), job, string(make([]byte, 500<<10)), 2)
		}
		c.Pass(4 * time.Second)
		if peak, busy := g.read("all"); peak != 16 || busy != 40*time.Second {
			t.Errorf("%d ran at a time, for %v in all", peak, busy)
		}
	}, funds, job)
}
