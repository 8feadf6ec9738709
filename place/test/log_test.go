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
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func loggedKind(opts ...place.LogOption) (*place.Kind[*fund], *place.KeyLog[int]) {
	log := place.Log[int]("history", opts...)
	return place.Entities("logged", zeroState[fund], place.Transactional(), place.Shards(2), log), log
}

func appendAll(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*fund], log *place.KeyLog[int], from, n int) {
	t.Helper()
	inTurn(t, c, to, func(self *banyan.Self) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = log.Append(self, from+i)
		}
		return err
	})
}

func entriesOf(t *testing.T, ctx context.Context, log *place.KeyLog[int], key string, order place.Order) (all []int) {
	t.Helper()
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := log.Page(ctx, key, cursor, 7, order)
		must(t, err)
		for _, e := range page {
			all = append(all, e.Entry)
		}
		cursor = next
	}
	return all
}

func upTo(n int) (list []int) {
	for i := range n {
		list = append(list, i)
	}
	return list
}

// consumed has the entries that a consumer has had, by key, without repeats.
type consumed struct {
	mu      sync.Mutex
	entries map[string][]int
	last    map[string]string
	failing atomic.Bool
}

func (c *consumed) add(_ context.Context, batch []place.Logged[int]) error {
	if c.failing.Load() {
		return errors.New("the warehouse is down")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries, c.last = map[string][]int{}, map[string]string{}
	}
	for _, e := range batch {
		if e.Cursor > c.last[e.Key] {
			c.entries[e.Key], c.last[e.Key] = append(c.entries[e.Key], e.Entry), e.Cursor
		}
	}
	return nil
}

func (c *consumed) of(key string) []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.entries[key])
}

func TestLogCommitsWithItsTurn(t *testing.T) {
	kind, log := loggedKind()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		appendAll(t, c, kind.Of("a"), log, 0, 20)
		appendAll(t, c, kind.Of("ab"), log, 100, 1)
		if turnOf(c.On(0), kind.Of("a"), func(_ *fund, self *banyan.Self) error { return errors.Join(log.Append(self, -1), errors.New("no")) }) == nil {
			t.Error("the turn did not fail")
		}
		if err := turnOf(c.On(0), funds.Of("a"), func(_ *fund, self *banyan.Self) error { _ = log.Append(self, 1); return nil }); err == nil {
			t.Error("a kind without the log appended to it")
		}
		newest := entriesOf(t, c.Dial("cli@sim"), log, "a", place.Newest)
		slices.Reverse(newest)
		if !slices.Equal(newest, upTo(20)) || !slices.Equal(entriesOf(t, c.On(1), log, "a", place.Oldest), upTo(20)) {
			t.Error(newest)
		}
		if _, _, err := log.Page(c.On(0), "a", "x", 1, place.Oldest); !errors.Is(err, place.ErrInvalidPage) {
			t.Error(err)
		}
		if n, err := kind.Prune(c.On(0)); n != 0 || err != nil {
			t.Error("pruned:", n, err)
		}
		must(t, kind.Delete(c.On(0), "a"))
		if got := entriesOf(t, c.On(1), log, "a", place.Newest); len(got) > 0 {
			t.Error("after a deletion:", got)
		}
		appendAll(t, c, kind.Of("a"), log, 0, 2)
		inTurn(t, c, kind.Of("ab"), func(self *banyan.Self) error { return errors.Join(log.Append(self, 1), place.Delete(self)) })
		c.Pass(time.Second)
		if a, ab := entriesOf(t, c.On(1), log, "a", place.Oldest), entriesOf(t, c.On(1), log, "ab", place.Oldest); !slices.Equal(a, upTo(2)) || len(ab) > 0 {
			t.Error(a, ab)
		}
		var fresh consumed // it would get what has not been swept
		for node := range 3 {
			must(t, c.Update(node, kind, funds, log.Consume("fresh", fresh.add)))
		}
		if !slices.Equal(fresh.of("a"), upTo(2)) || len(fresh.of("ab")) > 0 {
			t.Error(fresh.of("a"), fresh.of("ab"))
		}
	}, kind, funds)
}

func TestLogThroughKillsAndSplits(t *testing.T) {
	needs.Time(t)
	kind, log := loggedKind()
	var warehouse consumed
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		const n = 400
		keys := []string{"a", "b", "c", "d"}
		var work sync.WaitGroup
		ctx := c.On(0)
		for i, key := range keys {
			work.Go(func() {
				for next := 0; next < n; pass(100 * time.Millisecond) {
					want := next // a repeat of the turn must have no effect
					if turnOf(ctx, kind.Of(key), func(f *fund, self *banyan.Self) (err error) {
						for ; int(f.Cents) < want+2 && err == nil; f.Cents++ {
							err = log.Append(self, int(f.Cents))
						}
						return err
					}) == nil {
						next += 2
					}
				}
			})
			work.Go(func() {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				defer time.AfterFunc(3*time.Minute, cancel).Stop() // it would wait forever for a lost entry
				var got []int
				for cursor := ""; len(got) < n && ctx.Err() == nil; {
					for e, err := range log.Follow(ctx, key, cursor) {
						if err != nil {
							t.Error(err)
							return
						}
						got, cursor = append(got, e.Entry), e.Cursor
						pass(time.Duration(i) * 50 * time.Millisecond)
						if len(got)%150 == 0 || len(got) == n { // some are slow, and all reconnect
							break
						}
					}
				}
				if !slices.Equal(got, upTo(n)) {
					t.Errorf("the follower of %s got %v", key, got)
				}
			})
		}
		c.Move(kind, "a", 1)
		c.Pass(2 * time.Second)
		c.Kill(1)
		_, err := nodeOf(c, 0).Reshard(c.On(0), "logged", 8)
		must(t, err)
		c.Pass(5 * time.Second)
		c.Kill(2)
		work.Wait()
		c.Pass(5 * time.Second)
		for _, key := range keys {
			if !slices.Equal(warehouse.of(key), upTo(n)) || !slices.Equal(entriesOf(t, ctx, log, key, place.Oldest), upTo(n)) {
				t.Errorf("the consumer got %v of %s", warehouse.of(key), key)
			}
		}
	}, kind, log.Consume("warehouse", warehouse.add))
}

func TestRetentionWaitsForConsumers(t *testing.T) {
	needs.Time(t)
	kind, log := loggedKind(place.Keep(time.Minute))
	var warehouse consumed
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		expect := func(when string, want []int) {
			t.Helper()
			if got := entriesOf(t, c.On(0), log, "a", place.Oldest); !slices.Equal(got, want) {
				t.Errorf("%s: %v", when, got)
			}
		}
		appendAll(t, c, kind.Of("a"), log, 0, 1)
		c.Pass(30 * time.Second)
		warehouse.failing.Store(true)
		appendAll(t, c, kind.Of("a"), log, 1, 2)
		appendAll(t, c, kind.Of("gone"), log, 0, 3)
		must(t, kind.Delete(c.On(0), "gone"))
		c.Pass(25 * time.Second)
		expect("before the retention", upTo(3))
		must(t, c.Restart(0))
		c.Pass(2 * time.Minute)
		expect("while the consumer fails", []int{1, 2})
		stats, err := operatorOf(c, 0).Consumers(c.On(0))
		if err != nil || len(stats) != 1 || stats[0].Lag < 2*time.Minute+25*time.Second || !strings.Contains(stats[0].Error, "down") {
			t.Error(stats, err)
		}
		warehouse.failing.Store(false)
		c.Pass(3 * time.Minute) // the pause before a retry has grown to a minute, plus jitter
		expect("afterwards", nil)
		stats, _ = operatorOf(c, 0).Consumers(c.On(0))
		if stats[0].Lag != 0 || !slices.Equal(warehouse.of("a"), upTo(3)) || !slices.Equal(warehouse.of("gone"), upTo(3)) {
			t.Error(stats, warehouse.of("a"), warehouse.of("gone"))
		}
		must(t, c.Update(0, kind))
		appendAll(t, c, kind.Of("a"), log, 3, 1)
		c.Pass(2 * time.Minute)
		expect("in a build without the consumer", []int{3})
	}, kind, log.Consume("warehouse", warehouse.add))
}

func TestLogEntriesChangeLikeStates(t *testing.T) {
	type first struct{ Cents int }
	type added struct {
		Cents int
		Note  string
	}
	type renamed struct{ Amount int }
	kindOf := func(log place.Option) *place.Kind[*fund] {
		return place.Entities("logged", zeroState[fund], place.Transactional(), place.Shards(1), log)
	}
	old, next := place.Log[first]("history"), place.Log[added]("history")
	kind := kindOf(old)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, kind.Of("a"), func(self *banyan.Self) error { return old.Append(self, first{5}) })
		if err := c.Update(0, kindOf(place.Log[renamed]("history"))); err == nil || !strings.Contains(err.Error(), `log "history"`) {
			t.Error("a rename was not refused:", err)
		}
		must(t, c.Update(0, kindOf(next)))
		if page, _, err := next.Page(c.On(0), "a", "", 1, place.Oldest); err != nil || fmt.Sprint(page[0].Entry) != "{5 }" {
			t.Error(page, err)
		}
	}, kind)
}
