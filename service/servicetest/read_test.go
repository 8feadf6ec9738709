// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func awake(c *servicetest.Cluster, nodes int) (n int) {
	for node := range nodes {
		n += friend.Of[place.Placer]().Entities(c.Service(node).Placer, c.On(node), 0)[0].Awake
	}
	return n
}

// enroll creates keys concurrently, and returns them in order.
func (b patronBuild) enroll(t *testing.T, ctx context.Context, n int) (keys []string) {
	var work sync.WaitGroup
	for i := range n {
		key := fmt.Sprintf("%c%d", 'a'+i%3, i)
		keys = append(keys, key)
		work.Go(func() {
			if _, err := banyan.Call(ctx, b.Of(key), visit{Cents: int64(i%7*2 - 7), City: []string{"Oslo", "Lima"}[i%2]}); err != nil {
				t.Error(err)
			}
		})
	}
	work.Wait()
	slices.Sort(keys)
	return keys
}

// Seven nodes have five copies, so each reads some shards from another node.
func TestReadsSeeCommittedStateAndStartNothing(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(2)
	servicetest.Run(t, 7, func(c *servicetest.Cluster) {
		keys := b.enroll(t, c.On(0), 700)
		b.visit(t, c.On(1), "a0", visit{Book: "Emma"})
		b.visit(t, c.On(1), "reader", visit{})
		if _, err := banyan.Call(c.On(1), b.Of("a0"), visit{Cents: 100, Book: "Dune", Fail: true}); err == nil {
			t.Fatal("the turn did not fail")
		}
		c.Pass(5 * time.Second)
		for _, ctx := range []context.Context{c.On(2), c.On(6), c.Dial("cli@sim")} {
			p := b.peek(t, ctx, "a0")
			if emma, _ := p.Loans.Get("Emma"); p.Cents != -7 || !p.Tags["Oslo"] || p.Loans.Len() != 1 || emma.Days != 14 || p.Card.Number != "a0" {
				t.Errorf("got %+v", p)
			}
			if p := b.peek(t, ctx, "reader"); p != nil {
				t.Errorf("a key that was only read has %+v", p)
			}
			if got := every(t, b.Keys(ctx, "")); !slices.Equal(got, keys) {
				t.Errorf("%d keys, want %d", len(got), len(keys))
			}
			want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !strings.HasPrefix(k, "b1") })
			if got := every(t, b.Keys(ctx, "b1")); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			if n, err := b.Count(ctx); n != len(keys) || err != nil {
				t.Errorf("count: %d, %v", n, err)
			}
			b.checkIndexes(t, ctx)
		}
		if n := awake(c, 7); n != 0 {
			t.Errorf("%d entities are awake", n)
		}
	}, b.Kind)
}

// checkIndexes compares both indexes with a full scan.
func (b patronBuild) checkIndexes(t *testing.T, ctx context.Context) {
	t.Helper()
	var debts []place.Hit[int64]
	var cities []place.Hit[string]
	for _, key := range every(t, b.Keys(ctx, "")) {
		p := b.peek(t, ctx, key)
		if p.Cents < 0 {
			debts = append(debts, place.Hit[int64]{Key: key, Value: p.Cents})
		}
		if p.City != "" {
			cities = append(cities, place.Hit[string]{Key: key, Value: p.City})
		}
	}
	slices.SortStableFunc(debts, func(x, y place.Hit[int64]) int { return cmp.Compare(x.Value, y.Value) })
	slices.SortStableFunc(cities, func(x, y place.Hit[string]) int { return cmp.Compare(x.Value, y.Value) })
	if got := every(t, b.debt.Range(ctx, math.MinInt64, 0)); !slices.Equal(got, debts) || len(debts) == 0 {
		t.Errorf("debts: got %v, want %v", got, debts)
	}
	if got := every(t, b.city.From(ctx, "")); !slices.Equal(got, cities) {
		t.Errorf("cities: got %v, want %v", got, cities)
	}
	debts = slices.DeleteFunc(debts, func(h place.Hit[int64]) bool { return h.Value < -5 || h.Value >= -1 })
	if got := every(t, b.debt.Range(ctx, -5, -1)); !slices.Equal(got, debts) {
		t.Errorf("a range: got %v, want %v", got, debts)
	}
	cities = slices.DeleteFunc(cities, func(h place.Hit[string]) bool { return h.Value != "Lima" })
	if got := every(t, b.city.Lookup(ctx, "Lima")); !slices.Equal(got, cities) {
		t.Errorf("a lookup: got %v, want %v", got, cities)
	}
	if got := every(t, b.debt.Range(ctx, -1, -5)); len(got) > 0 {
		t.Errorf("an empty range has %v", got)
	}
}

func (b patronBuild) awaitIndexes(t *testing.T, c *servicetest.Cluster, ctx context.Context) {
	t.Helper()
	for began := time.Now(); ; c.Pass(time.Second) {
		_, debt := gather(b.debt.Lookup(ctx, 1))
		_, city := gather(b.city.Lookup(ctx, "nowhere"))
		if err := errors.Join(debt, city); err == nil {
			return
		} else if time.Since(began) > 2*time.Minute || !errors.Is(err, place.ErrIndexIncomplete) {
			t.Fatal(err)
		}
	}
}

func TestIndexIsBackfilledThroughUpdateAndRollback(t *testing.T) {
	needs.Time(t)
	old, next := declarePatrons(1), declarePatrons(2)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		update := func(node int, b patronBuild) {
			t.Helper()
			if err := c.Update(node, b.Kind); err != nil {
				t.Fatal(err)
			}
		}
		incomplete := func() {
			t.Helper()
			hits, err := gather(next.city.Lookup(c.On(0), "Lima"))
			if !errors.Is(err, place.ErrIndexIncomplete) || !strings.Contains(err.Error(), "of 16 shards") || len(hits) > 0 {
				t.Errorf("while an old build has shards: %d hits, %v", len(hits), err)
			}
			list, err := ops.PlaceAt(name(0)).Indexes(c.On(0), "patron")
			if err != nil || len(list) != 2 || list[0].Missing != 0 || list[1].Missing == 0 {
				t.Errorf("status: %+v, %v", list, err)
			}
		}
		keys := old.enroll(t, c.On(0), 600)
		update(0, next)
		incomplete()
		update(1, next)
		update(2, next)
		next.awaitIndexes(t, c, c.On(0))
		next.checkIndexes(t, c.On(0))

		update(2, old)
		c.Move(old, keys[0], 2)
		old.visit(t, c.On(2), keys[0], visit{City: "Lima"})
		old.visit(t, c.On(2), keys[1], visit{Leave: true})
		incomplete()
		update(2, next)
		next.awaitIndexes(t, c, c.On(0))
		next.checkIndexes(t, c.On(1))
	}, old.Kind)
}

// census queries from a handler.
type census struct{}

var censusOf patronBuild

func (census) Call(_ *patron, self *banyan.Self) ([3]int, error) {
	n, counted := censusOf.Count(self)
	keys, listed := gather(censusOf.Keys(self, ""))
	hits, found := gather(censusOf.city.Lookup(self, "Oslo"))
	_, _, peeked := censusOf.Peek(self, place.Key(self))
	return [3]int{n, len(keys), len(hits)}, errors.Join(counted, listed, found, peeked)
}

func init() { banyan.RegisterCall[census]("%patron_census") }

func TestReadsWorkInAHandler(t *testing.T) {
	b := declarePatrons(2)
	censusOf = b
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		b.enroll(t, c.On(0), 10)
		if got, err := banyan.Call(c.On(0), b.Of("a0"), census{}); got != [3]int{10, 10, 5} || err != nil {
			t.Errorf("got %v, %v", got, err)
		}
	}, b.Kind)
}

func TestIndexFunctionThatFailsRefusesTheTurn(t *testing.T) {
	b := declarePatrons(2)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		b.visit(t, c.On(0), "ann", visit{Cents: -1, City: "Oslo"})
		for city, want := range map[string]string{"Atlantis": "no such city", strings.Repeat("x", 513): "limit is 512"} {
			if _, err := banyan.Call(c.On(0), b.Of("ann"), visit{Cents: -1, City: city}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		if cents := b.visit(t, c.On(0), "ann", visit{}); cents != -1 {
			t.Errorf("the balance is %d", cents)
		}
		b.checkIndexes(t, c.On(0))
	}, b.Kind)
}

func TestInvalidIndexIsRefusedAtStart(t *testing.T) {
	of := func(p *patron) (int, bool) { return 0, true }
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for want, opts := range map[string][]place.Option{
			"another index of that name": {place.Transactional(), place.Index("a", of), place.Index("a", of)},
			"invalid name":               {place.Transactional(), place.Index("", of)},
			"with place.SavedOnMove":     {place.SavedOnMove(), place.Index("a", of)},
			"is not saved":               {place.Unsaved(), place.Index("a", of)},
			"but the state is":           {place.Transactional(), place.Index("a", func(*card) (int, bool) { return 0, true })},
		} {
			if err := c.Update(0, place.Entities("other", newPatron, opts...)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}, declarePatrons(0).Kind)
}

var faultSeeds = flag.Uint64("fault-seeds", 1, "number of seeds for TestIndexesAndWatchersUnderFaults")

// Writers, watchers and a client keep working while nodes are killed, cut off and powered off, and shards split.
func TestIndexesAndWatchersUnderFaults(t *testing.T) {
	needs.Time(t)
	for seed := range *faultSeeds {
		b := declarePatrons(2)
		servicetest.Run(t, 5, func(c *servicetest.Cluster) {
			random := rand.New(rand.NewPCG(seed, 35))
			keys := b.enroll(t, c.On(0), 60)
			from := []context.Context{c.On(0), c.Dial("cli@sim")}
			var watchers []*watcher
			for i, key := range keys[:12] {
				watchers = append(watchers, b.watch(t, from[i%2], key))
			}
			writing, stop := context.WithCancel(c.On(0))
			var work sync.WaitGroup
			for i := range 6 {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				work.Go(func() {
					for writing.Err() == nil {
						m := visit{Cents: random.Int64N(9) - 5, City: []string{"", "Oslo", "Lima", "Kyiv"}[random.IntN(4)],
							Book: fmt.Sprint(random.IntN(5)), Fail: random.IntN(8) == 0, Leave: random.IntN(20) == 0}
						_, _ = banyan.Call(from[i%2], b.Of(keys[random.IntN(24)]), m) // any outcome must leave the indexes exact
						c.Pass(150 * time.Millisecond)
					}
				})
			}
			for round := range 6 {
				if round == 2 {
					if _, err := place.At(name(0)).Reshard(c.On(0), "patron", 48); err != nil {
						t.Error(err)
					}
				}
				node := 1 + random.IntN(4)
				c.Pass(time.Duration(random.IntN(500)) * time.Millisecond)
				switch random.IntN(4) {
				case 0:
					c.Kill(node)
				case 1:
					c.Sim.PowerOff(string(name(node)))
				case 2:
					c.Sim.Isolate(string(name(node)))
				}
				c.Pass(3 * time.Second)
				c.Sim.HealAll()
				if err := c.Restart(node); err != nil {
					t.Fatal(err)
				}
			}
			stop()
			work.Wait()
			c.Pass(3 * time.Second)
			for _, w := range watchers {
				w.expect(b.peek(t, c.On(1), w.key))
			}
			b.checkIndexes(t, from[1])
		}, b.Kind)
	}
}
