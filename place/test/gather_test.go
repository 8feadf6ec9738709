// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/gather"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// gathering is a cluster with a light load. Its samples are real, except for the CPU, which virtual time does not have.
// Each write counts ten times, to save real time.
type gathering struct {
	*shop
	purses *place.Kind[*purse]
	busy   atomic.Bool // the nodes measure a high use of their CPUs
}

func withGathering(t *testing.T, f func(*gathering), parts ...any) {
	g := &gathering{purses: place.Entities("purse", newPurse, place.Shards(24))}
	inject := service.Start(func(_ context.Context, s *service.Service) error {
		nodelocal.Set[gather.Injected](s.Node, func(s *gather.Sample) {
			s.Commits *= 10
			s.CPU = 0.1
			if g.busy.Load() {
				s.CPU = 0.9
			}
		})
		return nil
	})
	withShop(t, 3, func(s *shop) {
		g.shop = s
		pass(10 * time.Second)
		f(g)
	}, append(parts, g.purses, inject)...)
}

// plainly runs a script, and returns the cents. A scripted asks for the entity's token, which is lasting work.
type plainly struct{ Script scripted }

func (m plainly) Call(p *purse, self *banyan.Self) (int, error) {
	err := m.Script.Cast(p, self)
	return p.Cents, err
}

func init() { banyan.RegisterCall[plainly]("plainly") }

func (g *gathering) run(key string, f script) {
	g.t.Helper()
	_, err := banyan.Call(g.On(0), g.purses.Of(key), plainly{do(f)})
	must(g.t, err)
}

// write adds to 48 keys each second from node 2. stop fails the test if a call has failed, or was not applied once.
func (g *gathering) write() (stop func() (longest time.Duration)) {
	var (
		stopped atomic.Bool
		writers sync.WaitGroup
		longest [48]time.Duration
	)
	ctx, add := g.On(2), plainly{addCents(1)}
	for key := range longest {
		writers.Go(func() {
			for want := 1; !stopped.Load(); want++ {
				began := time.Now()
				got, err := banyan.Call(ctx, g.purses.Of(fmt.Sprint(key)), add)
				if err != nil || got != want {
					g.t.Errorf("key %d has %d, want %d: %v", key, got, want, err)
					return
				}
				longest[key] = max(longest[key], time.Since(began))
				pass(time.Second - time.Since(began)%time.Second)
			}
		})
	}
	return func() time.Duration {
		stopped.Store(true)
		writers.Wait()
		return slices.Max(longest[:])
	}
}

func (g *gathering) shards(node int, kind string) int {
	list := friend.Of[place.Placer]().Entities(g.Service(node).Placer, g.On(node), 0)
	return list[slices.IndexFunc(list, func(f ops.EntityFigures) bool { return f.Kind == kind })].Shards
}

// groupsLedBy counts the groups with entities that a node leads, and all of them.
func (g *gathering) groupsLedBy(node int) (led, all int) {
	hooks, d := friend.Of[db.DB](), g.Service(node).DB
	for group := range hooks.Holders(d) {
		all++
		if hooks.Leads(d, group) {
			led++
		}
	}
	return led, all
}

func (g *gathering) expectGathered(when string) {
	g.t.Helper()
	if led, all := g.groupsLedBy(0); led != all || g.shards(0, "purse") != 24 {
		g.t.Errorf("%s: node 0 leads %d of %d groups, and has %d of 24 shards", when, led, all, g.shards(0, "purse"))
	}
}

func (g *gathering) expectSpread(when string) {
	g.t.Helper()
	for node := range 3 {
		if n := g.shards(node, "purse"); n < 6 || n > 9 {
			g.t.Errorf("%s: node %d has %d of 24 shards", when, node, n)
		}
	}
}

func TestGatherAndSpreadFailNoCall(t *testing.T) {
	unsaved := place.Entities("unsaved", newPurse, place.Unsaved(), place.Shards(6))
	withGathering(t, func(g *gathering) {
		for key := range 20 {
			g.must(unsaved.Of(fmt.Sprint(key)), addCents(1))
		}
		g.run("ordinary", func(_ *purse, self *banyan.Self) error { // none of this is lasting work
			self.Logger().Debug("ordinary")
			_, err := banyan.Call(self, g.purses.Of("called"), plainly{addCents(1)})
			return errors.Join(err, place.Post(self, g.purses.Of("posted"), addCents(1)),
				place.Remind(self, "soon", time.Now().Add(time.Second), addCents(1)))
		})
		stop := g.write()
		pass(15 * time.Second)
		g.expectSpread("at first")
		pass(15 * time.Second)
		g.expectGathered("under a light load")

		g.busy.Store(true)
		pressure.Of(g.Service(0).Node).Inject(50 * time.Millisecond)
		pass(4 * time.Second)
		g.expectSpread("under a high load")
		g.busy.Store(false)
		pressure.Of(g.Service(0).Node).Inject(0)
		pass(70 * time.Second)
		g.expectSpread("after it")
		if led, all := g.groupsLedBy(0); led > all/3+1 {
			t.Errorf("node 0 still leads %d of %d groups", led, all)
		}
		if longest := stop(); longest > time.Second {
			t.Errorf("a call has taken %v of virtual time", longest)
		}
		for key := range 20 {
			if got := g.must(unsaved.Of(fmt.Sprint(key)), peek); got.Cents != 1 {
				t.Errorf("unsaved key %d has lost its state", key)
			}
		}
	}, unsaved)
}

func TestGathererIsKilled(t *testing.T) {
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		g.expectGathered("before")
		g.Kill(0)
		pass(10 * time.Second)
		if one, two := g.shards(1, "purse"), g.shards(2, "purse"); one+two != 24 || min(one, two) < 9 {
			t.Errorf("the others have %d and %d of 24 shards", one, two)
		}
		must(t, g.Restart(0))
		pass(40 * time.Second)
		g.expectSpread("after its return")
		stop()
	})
}

func TestNodeJoinsAGatheredCluster(t *testing.T) {
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		g.expectGathered("before")
		added := g.Add()
		pass(20 * time.Second)
		if first, last := g.shards(0, "purse"), g.shards(added, "purse"); first > 6 || last != 6 {
			t.Errorf("node 0 has %d of 24 shards, and the new one %d", first, last)
		}
		stop()
	})
}

// A move would interrupt such work.
func TestLastingWorkKeepsAClusterSpread(t *testing.T) {
	for name, work := range map[string]script{
		"a long turn": func(*purse, *banyan.Self) error {
			pass(time.Second)
			return nil
		},
		"a goroutine": func(_ *purse, self *banyan.Self) error {
			self.Go(func(context.Context) error { return nil })
			return nil
		},
		"a subscription": func(_ *purse, self *banyan.Self) error { return pg.Default.Join(self, "news", self.PID()) },
		"a timer": func(_ *purse, self *banyan.Self) error {
			self.SendAfter(time.Hour, "ring")
			return nil
		},
		"a deferred reply": func(_ *purse, self *banyan.Self) error {
			return banyan.Defer[int](self).Reply(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGathering(t, func(g *gathering) {
				g.run("other", work)
				stop := g.write()
				pass(30 * time.Second)
				g.expectSpread("afterwards")
				stop()
			})
		})
	}
}

// ticker counts the ticks of a timer that its constructor has started.
type ticker struct {
	Ticks *atomic.Int64 `place:"-"`
}

func (s *ticker) Info(*banyan.Self, any) error {
	s.Ticks.Add(1)
	return nil
}

type wakeTicker struct{}

func (wakeTicker) Call(*ticker, *banyan.Self) (bool, error) { return true, nil }

func init() { banyan.RegisterCall[wakeTicker]("wake ticker") }

// The first such work can come while the cluster is gathered. It then spreads, around that work.
func TestLastingWorkSurvivesTheSpread(t *testing.T) {
	var ticks atomic.Int64
	tickers := place.Entities("ticker", func(_ context.Context, self *banyan.Self) (*ticker, error) {
		self.Every(time.Second, "tick")
		return &ticker{Ticks: &ticks}, nil
	}, place.Shards(24))
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		g.expectGathered("before")
		const keys = 6
		var replies []<-chan pursed
		for key := range keys {
			_, err := banyan.Call(g.On(1), tickers.Of(fmt.Sprint(key)), wakeTicker{})
			must(t, err)
			replies = append(replies, g.begin(g.purses.Of(fmt.Sprint("slow", key)), do(func(p *purse, self *banyan.Self) error {
				p.Cents++
				reply := banyan.Defer[purseView](self)
				time.AfterFunc(40*time.Second, func() { _ = reply.Reply(purseView{}) })
				return nil
			})))
		}
		pass(4 * time.Second)
		g.expectSpread("with lasting work")
		for _, reply := range replies {
			must(t, (<-reply).err)
		}
		pass(30 * time.Second)
		ticks.Store(0)
		pass(10 * time.Second)
		if got := ticks.Load(); got != 10*keys {
			t.Errorf("%d timers have ticked %d times in ten seconds", keys, got)
		}
		stop()
	}, tickers)
}

func TestWaitingJobsEndAGathering(t *testing.T) {
	jobs := place.Jobs("slow", func(context.Context, int) error {
		pass(10 * time.Second)
		return nil
	})
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		stop()
		g.expectGathered("before")
		for key := range 20 {
			g.run(fmt.Sprint(key), func(_ *purse, self *banyan.Self) error { return jobs.Add(self, key) })
		}
		pass(4 * time.Second)
		g.expectSpread("with more jobs than a node may run")
		pass(20 * time.Second) // the jobs end
	}, jobs)
}

func TestDistantNodeDoesNotGather(t *testing.T) {
	withGathering(t, func(g *gathering) {
		for _, other := range three[1:] {
			g.Sim.Delay(three[0], other, 15*time.Millisecond, 15*time.Millisecond)
		}
		stop := g.write()
		pass(45 * time.Second)
		g.expectSpread("with slow commits")
		stop()
	})
}

func TestNoShardReturnsToTheOldBuild(t *testing.T) {
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		g.expectGathered("before")
		stop()
		next, stopping := place.Entities("purse", newPurse, place.Shards(24)), g.Service(1).Node
		var update sync.WaitGroup
		update.Go(func() { must(t, g.Update(1, next)) })
		<-stopping.Done()
		pass(3 * time.Second)
		g.Stop(0)
		update.Wait()
		old := g.shards(2, "purse")
		must(t, g.Update(0, next))
		if now := g.shards(2, "purse"); now > old {
			t.Errorf("the old build had %d shards, and has %d", old, now)
		}
	})
}

// Each reply takes longer than a move would wait for it.
func TestLastingWorkOnAllShardsFailsNoCall(t *testing.T) {
	withGathering(t, func(g *gathering) {
		stop := g.write()
		pass(30 * time.Second)
		stop()
		g.expectGathered("before")
		slow := do(func(p *purse, self *banyan.Self) error {
			p.Cents++
			reply := banyan.Defer[purseView](self)
			time.AfterFunc(40*time.Second, func() { _ = reply.Reply(purseView{}) })
			return nil
		})
		var callers sync.WaitGroup
		for key := range 48 {
			callers.Go(func() {
				for range 2 {
					if _, err := g.try(g.purses.Of(fmt.Sprint(key)), slow); err != nil {
						t.Errorf("key %d: %v", key, err)
					}
				}
			})
		}
		callers.Wait()
	})
}
