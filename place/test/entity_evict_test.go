// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/place/internal/memlimit"
)

// exhaustMemory makes all nodes see a full budget after every collection.
func (s *shop) exhaustMemory(explicit bool) {
	for _, name := range s.names {
		node, cycle := s.Sim.Node(name), new(atomic.Uint64)
		nodelocal.Set[memlimit.Injected](node, func() memlimit.Usage {
			return memlimit.Usage{Used: 1 << 30, Budget: 1 << 30, Explicit: explicit, Cycle: cycle.Add(1)}
		})
	}
}

func TestEvictionKeepsUnsavedStates(t *testing.T) {
	store := newCabinet()
	plain := place.Entities("plain", newPurse, place.Unsaved(), place.Shards(1))
	idle := place.Entities("idle", newPurse, place.Unsaved(), place.Shards(1), place.Idle(time.Hour))
	large := place.Entities("large", newPurse, place.Shards(1), place.SavedOnMove())
	failing := place.Entities("failing", newPurse, place.Shards(1), place.SavedOnMove(store))
	lazy := place.Entities("lazy", newPurse, place.Shards(1), place.SavedEvery(time.Hour))
	withShop(t, 3, func(s *shop) {
		kinds := []*place.Kind[*purse]{plain, idle, large, failing, lazy}
		for _, k := range kinds {
			s.must(k.Of("a"), addCents(7))
		}
		err := banyan.Cast(s.ctx("n0@sim"), large.Of("a"), logLine(strings.Repeat("x", 9<<20)))
		if err != nil {
			t.Fatal(err)
		}
		store.onSave(func(string, place.State) error { return errors.New("the store is down") })
		check := func(when, want string) {
			t.Helper()
			pass(10 * time.Second)
			var running []string
			for _, k := range kinds {
				if awake(s, k.Name()) > 0 {
					running = append(running, k.Name())
				}
			}
			if got := strings.Join(running, " "); got != want {
				t.Errorf("%s: running are %q, want %q", when, got, want)
			}
		}
		s.exhaustMemory(false)
		check("by default", "plain idle large failing")
		if v := s.must(failing.Of("a"), peek); v.Cents != 7 {
			t.Errorf("while the store is down: %d", v.Cents)
		}

		store.onSave(nil)
		s.must(large.Of("a"), do(func(p *purse, _ *banyan.Self) error {
			p.Log = nil
			return nil
		}))
		check("once all can be saved", "plain idle")
		for _, k := range kinds {
			if v := s.must(k.Of("a"), peek); v.Cents != 7 {
				t.Errorf("%s has %d", k.Name(), v.Cents)
			}
		}
		s.exhaustMemory(true)
		check("with GOMEMLIMIT", "plain")
	}, plain, idle, large, failing, lazy)
}

func TestEvictionFailsNothing(t *testing.T) {
	for seed, mode := range []place.Option{place.Transactional(), place.Saved(), place.SavedEvery(time.Minute), place.SavedOnMove()} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			purses := place.Entities("purse", newPurse, mode, place.Shards(6))
			withShop(t, 3, func(s *shop) { evictUnderLoad(t, s, purses, uint64(seed), seed < 2) }, purses)
		})
	}
}

// evictUnderLoad adds to each key in every way, with pauses after which it is evicted, and drains a node meanwhile.
func evictUnderLoad(t *testing.T, s *shop, purses *place.Kind[*purse], seed uint64, gated bool) {
	const keys, rounds = 12, 12
	// A drain interrupts a handler after five seconds, so the outcome depends on which keys are on the node that
	// drains. It is the holder of shard 0, and the calls come from the other two nodes.
	list := s.Service(0).Placer.List()
	drains := list[slices.IndexFunc(list, func(p place.Placement) bool { return p.Name == "purse/shard/0" })].Node
	callers := slices.DeleteFunc(slices.Clone(three), func(n string) bool { return n == string(drains) })
	s.names = append(callers, string(drains))
	s.exhaustMemory(false)
	ctx, cancel := context.WithCancel(s.ctx(s.names[1]))
	defer cancel()
	var watched atomic.Int64
	var watcher, work sync.WaitGroup
	watcher.Go(func() {
		for p, err := range purses.Watch(ctx, "0") {
			if p != nil {
				watched.Store(int64(p.Cents))
			} else if err != nil && ctx.Err() == nil {
				t.Errorf("watch: %v", err)
			}
		}
	})
	for key := range keys {
		work.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(key)))
			for round := range rounds {
				pass(900*time.Millisecond + time.Duration(random.IntN(12))*250*time.Millisecond)
				way, from := random.IntN(7), s.ctx(s.names[random.IntN(2)])
				if !gated && way >= 4 {
					way = 0
				}
				if err := addOne(from, purses, fmt.Sprint(key), round, way); err != nil {
					t.Errorf("key %d, round %d, way %d: %v", key, round, way, err)
				}
			}
		})
	}
	pass(15 * time.Second)
	if err := s.drain(drains); err != nil {
		t.Error(err)
	}
	work.Wait()
	pass(15 * time.Second)
	starts := uint64(0)
	for _, name := range s.names {
		starts += friend.Of[place.Placer]().Entities(s.node(name).Placer, ctx, 0)[0].Starts
	}
	if n := awake(s, "purse"); n != 0 || starts < keys*rounds/3 {
		t.Errorf("%d entities are running, after %d starts", n, starts)
	}
	for key := range keys {
		if v := s.must(purses.Of(fmt.Sprint(key)), peek); v.Cents != rounds {
			t.Errorf("key %d has %d of %d", key, v.Cents, rounds)
		}
	}
	if n := watched.Load(); n != rounds {
		t.Errorf("the watcher saw %d of %d", n, rounds)
	}
	cancel()
	watcher.Wait()
}

// addOne adds one cent to a purse. The ways from 4 on need a state that is saved with each turn.
func addOne(ctx context.Context, purses *place.Kind[*purse], key string, round, way int) error {
	to, add := purses.Of(key), addCents(1)
	call := func(to banyan.Dest[*purse], f script, opts ...banyan.CallOption) error {
		_, err := banyan.Call(ctx, to, do(f), append(opts, banyan.Timeout(20*time.Second))...)
		return err
	}
	switch way {
	case 0:
		return call(to, add.Cast)
	case 1:
		return banyan.Cast(ctx, to, add)
	case 2: // a handler that takes longer than a stop would wait
		return call(to, func(p *purse, self *banyan.Self) error {
			select {
			case <-time.After(7 * time.Second):
				return add.Cast(p, self)
			case <-self.Done():
				return self.Err()
			}
		})
	case 3: // likewise, a deferred reply
		return call(to, func(p *purse, self *banyan.Self) error {
			reply := banyan.Defer[purseView](self)
			time.AfterFunc(3*time.Second, func() { _ = reply.Reply(purseView{}) }) // the caller reports a failure
			return add.Cast(p, self)
		})
	case 4:
		return call(to, func(_ *purse, self *banyan.Self) error {
			return place.Remind(self, fmt.Sprint(round), time.Now().Add(4*time.Second), add)
		})
	case 5:
		return call(purses.Of("sender"+key), func(_ *purse, self *banyan.Self) error { return place.Post(self, to, add) })
	}
	once := place.Once(fmt.Sprint(round))
	_, first := banyan.Call(ctx, to, add, once)
	pass(3 * time.Second)
	_, again := banyan.Call(ctx, to, add, once)
	return errors.Join(first, again)
}
