// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// gauge measures how many jobs run at a time, in all and by key.
type gauge struct {
	mu        sync.Mutex
	now, peak map[string]int
	busy      time.Duration
}

func (g *gauge) work(ctx context.Context, key string, d time.Duration) error {
	began := time.Now()
	add := func(n int) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.now == nil {
			g.now, g.peak = map[string]int{}, map[string]int{}
		}
		for _, k := range []string{"all", key} {
			g.now[k] += n
			g.peak[k] = max(g.peak[k], g.now[k])
		}
		g.busy += time.Since(began)
	}
	add(1)
	defer add(-1)
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (g *gauge) read(key string) (peak int, busy time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.peak[key], g.busy
}

func addJobs(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*fund], job *place.Job[string], arg string, n int) {
	t.Helper()
	inTurn(t, c, to, func(self *banyan.Self) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = job.Add(self, arg)
		}
		return err
	})
}

func itself(s string) string { return s }

func TestLimitsHoldUnderKills(t *testing.T) {
	needs.Time(t)
	var g, tenants gauge
	var starts events
	kind := place.Entities("limited", zeroState[fund], place.Transactional(), place.Shards(20))
	limited := place.Jobs("limited", func(ctx context.Context, _ string) error { return g.work(ctx, "", time.Second) }, place.Limit(10))
	rated := starts.job("rated", place.Rate(20, time.Second))
	keyed := place.Jobs("keyed", func(ctx context.Context, key string) error { return tenants.work(ctx, key, time.Second) },
		place.LimitBy(itself, 2))
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		began := time.Now()
		for i := range 100 {
			addJobs(t, c, kind.Of(fmt.Sprint(i)), limited, "", 30)
			addJobs(t, c, kind.Of(fmt.Sprint(i)), rated, "", 60)
			addJobs(t, c, kind.Of(fmt.Sprint(i)), keyed, fmt.Sprint(i%3), 10)
		}
		for node := range 5 {
			c.Pass(12 * time.Second)
			c.Kill(node)
			must(t, c.Restart(node))
		}
		took := time.Since(began)
		peak, busy := g.read("all")
		starts.mu.Lock()
		times := slices.Clone(starts.times)
		starts.mu.Unlock()
		limitUsed, rateUsed := float64(busy)/float64(10*took), float64(len(times))/20/took.Seconds()
		t.Logf("in %v with 5 kills: %.1f %% of the limit used, %.1f %% of the rate", took, 100*limitUsed, 100*rateUsed)
		if peak != 10 || limitUsed < 0.9 || rateUsed < 0.9 {
			t.Errorf("at most %d ran at a time", peak)
		}
		for i := 20; i < len(times); i++ {
			if d := times[i].Sub(times[i-20]); d < time.Second {
				t.Fatalf("21 jobs started in %v", d)
			}
		}
		for key := range 3 {
			if peak, _ := tenants.read(fmt.Sprint(key)); peak != 2 {
				t.Errorf("%d jobs of tenant %d ran at a time", peak, key)
			}
		}
	}, kind, limited, rated, keyed)
}

func TestDrainDoesNotWaitForJobs(t *testing.T) {
	needs.Time(t)
	for _, grace := range []time.Duration{5 * time.Second, 21 * time.Second} {
		var g gauge
		var started, finished events
		kind := place.Entities("video", zeroState[fund], place.Transactional(), place.Shards(30))
		job := place.Jobs("encode", func(ctx context.Context, key string) error {
			started.add(key)
			err := g.work(ctx, key, 20*time.Second)
			if err == nil {
				finished.add(key)
			}
			return err
		}, place.Concurrency(100), place.Grace(grace), place.MaxAttempts(1))
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			c.Pass(10 * time.Second)
			var keys []string
			for i := 0; len(keys) < 100; i++ {
				if key := fmt.Sprint(i); c.Where(kind, key) == 2 {
					keys = append(keys, key)
					addJobs(t, c, kind.Of(key), job, key, 1)
				}
			}
			var clients sync.WaitGroup
			var stopped atomic.Bool
			for _, key := range keys[:20] {
				clients.Go(func() {
					for ctx := c.On(0); !stopped.Load(); pass(100 * time.Millisecond) {
						began := time.Now()
						if _, err := banyan.Call(ctx, kind.Of(key), readFund{}); err != nil || time.Since(began) > 500*time.Millisecond {
							t.Errorf("a call took %v: %v", time.Since(began), err)
						}
					}
				})
			}
			c.Stop(2)
			stopped.Store(true)
			clients.Wait()
			c.Pass(30 * time.Second)
			want := 100
			if grace < 20*time.Second {
				want = 200
			}
			if peak, _ := g.read("all"); len(started.all()) != want || len(finished.all()) != 100 || peak != 100 {
				t.Errorf("grace %v: %d started, %d finished, %d at a time", grace, len(started.all()), len(finished.all()), peak)
			}
		}, kind, job)
	}
}

// TestPoisonIsSetAside has work that kills its node, next to a slow job that does not.
func TestPoisonIsSetAside(t *testing.T) {
	needs.Time(t)
	for _, nodes := range []int{1, 3} {
		for _, sort := range []string{"job", "post", "reminder"} {
			t.Run(fmt.Sprint(sort, nodes), func(t *testing.T) {
				var g gauge
				var done events
				var victims chan banyan.Atom
				kill := func(ctx context.Context) error {
					pass(200 * time.Millisecond)
					victims <- banyan.NodeOf(ctx).Name()
					<-ctx.Done()
					return ctx.Err()
				}
				poison := place.Jobs("poison", func(ctx context.Context, _ string) error { return kill(ctx) })
				innocent := place.Jobs("innocent", func(ctx context.Context, _ string) error {
					err := g.work(ctx, "", 12*time.Second)
					if err == nil {
						done.add("innocent")
					}
					return err
				})
				m := newPostedTurn(func(_ *fund, self *banyan.Self) error { return kill(self.Context()) })
				servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
					victims = make(chan banyan.Atom, 100)
					// The pauses depend on the ids, and these on the message and its key.
					start := handle[fund]{ID: -1}
					handlers.Store(start.ID, func(_ *fund, self *banyan.Self) error {
						for range 3 {
							_ = innocent.Add(self, "") // an error fails the turn
						}
						switch sort {
						case "job":
							return poison.Add(self, "")
						case "post":
							return place.Post(self, funds.Of("b"), m)
						}
						return place.Remind(self, "r", time.Now().Truncate(time.Hour), postedReminder{m.ID})
					})
					_, err := banyan.Call(c.On(0), funds.Of("a"), start, place.Once("start"))
					must(t, err)
					deaths := 0
					for quiet := false; !quiet && deaths < 10; {
						select {
						case victim := <-victims:
							deaths++
							c.Kill(c.Number(victim))
							must(t, c.Restart(c.Number(victim)))
						case <-time.After(afterLastCrash):
							quiet = true
						}
					}
					limit := 5
					if sort == "post" && nodes > 1 { // these kills come so late that some follow the timeout of a delivery
						limit = 9
					}
					if list := deadLetters(t, c); deaths > limit || len(list) != 1 || !strings.Contains(list[0].Error, "its node died") {
						t.Errorf("%d deaths, dead letters: %+v", deaths, list)
					}
					if n := len(done.all()); n < 3 {
						t.Errorf("%d of 3 innocent jobs finished", n)
					}
				}, funds, poison, innocent)
			})
		}
	}
}

func TestJobsRunOnWorkers(t *testing.T) {
	needs.Time(t)
	var g gauge
	var ran events
	job := place.Jobs("work", func(ctx context.Context, _ string) error {
		err := g.work(ctx, string(banyan.NodeOf(ctx).Name()), 10*time.Second)
		if err == nil {
			ran.add(place.JobID(ctx))
		}
		return err
	}, place.Role("worker"), place.Concurrency(3), place.MaxAttempts(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for i := range 12 {
			addJobs(t, c, funds.Of(fmt.Sprint(i)), job, "", 2)
		}
		c.Pass(20 * time.Second)
		ran.expect(t)
		first := c.AddWithRoles("worker")
		c.AddWithRoles("worker")
		c.Pass(2 * time.Second)
		c.Kill(1) // its jobs continue, and the next holder fetches the results
		c.Pass(12 * time.Second)
		c.Kill(first)
		c.Pass(90 * time.Second)
		ids := ran.all()
		slices.Sort(ids)
		if len(ids) != 24 || len(slices.Compact(ids)) != 24 {
			t.Errorf("%d finished; dead letters: %v", len(ran.all()), deadLetters(t, c))
		}
		for node, want := range []int{0, 0, 0, 3, 3} {
			if peak, _ := g.read(fmt.Sprintf("n%d@sim", node)); peak != want {
				t.Errorf("node %d ran %d at a time, want %d", node, peak, want)
			}
		}
	}, funds, job)
}

// TestBacklogIsFair also moves and splits the shard while most jobs are on disk.
func TestBacklogIsFair(t *testing.T) {
	needs.Time(t)
	const backlog = 20_000
	var small events
	var big atomic.Int64
	var slow atomic.Bool
	slow.Store(true)
	kind := place.Entities("tenant", zeroState[fund], place.Transactional(), place.Shards(1))
	job := place.Jobs("import", func(_ context.Context, tenant string) error {
		if slow.Load() {
			pass(500 * time.Millisecond)
		}
		if tenant == "big" {
			big.Add(1)
		} else {
			small.add(tenant)
		}
		return nil
	}, place.LimitBy(itself, 0))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		due := func() (n int) {
			for node := range 3 {
				n += friend.Of[place.Placer]().Outbox(c.Service(node).Placer).Jobs
			}
			return n
		}
		check := func(when string) {
			before := len(small.all())
			addJobs(t, c, kind.Of("other"), job, "small", 1)
			c.Pass(1100 * time.Millisecond)
			if len(small.all()) != before+1 {
				t.Errorf("%s: the job of another tenant has not run", when)
			}
			if left := backlog - int(big.Load()); due() < left-50 || due() > left+50 {
				t.Errorf("%s: %d jobs are counted, and %d are left", when, due(), left)
			}
		}
		for i := range backlog / 2000 {
			addJobs(t, c, kind.Of(fmt.Sprint(i%4)), job, "big", 2000)
		}
		check("at first")
		c.Move(kind, "0", (c.Where(kind, "0")+1)%3)
		c.Pass(time.Second)
		check("after a move")
		_, err := nodeOf(c, 0).Reshard(c.On(0), "tenant", 4)
		must(t, err)
		c.Pass(30 * time.Second)
		check("after a split")
		slow.Store(false)
		c.Pass(30 * time.Second)
		if big.Load() != backlog || due() != 0 {
			t.Errorf("%d of %d jobs ran, and %d are due", big.Load(), backlog, due())
		}
	}, kind, job)
}

// TestPostBacklogKeepsOrder has more delayed posts come due than a lane keeps in memory.
func TestPostBacklogKeepsOrder(t *testing.T) {
	needs.Time(t)
	var got events
	var stuck atomic.Bool
	stuck.Store(true)
	kind := place.Entities("reader", zeroState[fund], place.Transactional(), place.Shards(1))
	var want []string
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for i := range 150 {
			m := newPostedTurn(func(*fund, *banyan.Self) error {
				if stuck.Load() {
					return place.NotNow(errors.New("later"), time.Second)
				}
				got.add(i)
				return nil
			})
			m.Padding, want = strings.Repeat("x", 100<<10), append(want, fmt.Sprint(i))
			inTurn(t, c, kind.Of("a"), func(self *banyan.Self) error { return place.Post(self, kind.Of("slow"), m, place.After(time.Second)) })
		}
		c.Pass(2 * time.Second)
		inTurn(t, c, kind.Of("a"), func(self *banyan.Self) error {
			return place.Post(self, kind.Of("b"), credit{1, "neighbor"}, place.After(time.Millisecond))
		})
		c.Pass(time.Second)
		expectLog(t, c, kind.Of("b"), "neighbor")
		must(t, c.Update(0, kind))
		if s := friend.Of[place.Placer]().Outbox(c.Service(0).Placer); s.Posts != 150 {
			t.Errorf("%+v", s)
		}
		stuck.Store(false)
		c.Pass(time.Minute)
		got.expect(t, want...)
	}, kind)
}
