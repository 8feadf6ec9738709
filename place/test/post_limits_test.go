// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// postedTurn runs a function of handlers.
type postedTurn struct {
	ID      int64
	Padding string
}

func (m postedTurn) Cast(f *fund, self *banyan.Self) error {
	h, _ := handlers.Load(m.ID)
	return h.(func(*fund, *banyan.Self) error)(f, self)
}

func init() { banyan.RegisterCast[postedTurn]("%test_posted_turn") }

func newPostedTurn(f func(*fund, *banyan.Self) error) postedTurn {
	id := handlerID.Add(1)
	handlers.Store(id, f)
	return postedTurn{ID: id}
}

// TestFullShardDrains fills an outbox with posts whose handlers add to the same outbox.
func TestFullShardDrains(t *testing.T) {
	needs.Time(t)
	var ran atomic.Int64
	job := place.Jobs("count", func(context.Context, int) error { ran.Add(1); return nil })
	kind := place.Entities("busy", zeroState[fund], place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := newPostedTurn(func(_ *fund, self *banyan.Self) error { pass(100 * time.Millisecond); return job.Add(self, 1) })
		m.Padding = strings.Repeat("x", 1000<<10)
		for range 70 {
			must(t, place.Post(c.On(0), kind.Of("a"), m))
		}
		c.Pass(2 * time.Minute)
		if ran.Load() != 70 {
			t.Errorf("%d jobs ran, want 70: %+v", ran.Load(), friend.Of[place.Placer]().Outbox(c.Service(0).Placer))
		}
	}, kind, job)
}

func TestPostToReceiverThatCannotStart(t *testing.T) {
	needs.Time(t)
	kind := place.Entities("broken", func(context.Context, *banyan.Self) (*fund, error) { return nil, errors.New("no") },
		place.Transactional(), place.Shards(1), place.MaxAttempts(5))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, turnOf(c.On(0), reserve, func(_ *fund, self *banyan.Self) error {
			return place.Post(self, kind.Of("a"), credit{1, "a"})
		}))
		c.Kill(0)
		must(t, c.Restart(0))
		c.Pass(6 * time.Minute)
		if len(deadLetters(t, c)) != 1 {
			t.Errorf("no dead letter: %+v", friend.Of[place.Placer]().Outbox(c.Service(0).Placer))
		}
	}, kind, reserve)
}

func TestPostsWithEqualDelayKeepOrder(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, turnOf(c.On(0), reserve, func(_ *fund, self *banyan.Self) (err error) {
			for i := range 6 {
				err = errors.Join(err, place.Post(self, funds.Of("a"), credit{1, strconv.Itoa(i)}, place.After(time.Second)))
			}
			return err
		}))
		c.Pass(3 * time.Second)
		expectLog(t, c, funds.Of("a"), "0 1 2 3 4 5")
	}, funds, reserve)
}

// TestFullOutboxMakesPostWait has a handler add jobs faster than they run, for longer than its attempts would last.
func TestFullOutboxMakesPostWait(t *testing.T) {
	needs.Time(t)
	const turns, perTurn = 5, 5000
	var ran atomic.Int64
	var blocked atomic.Bool
	blocked.Store(true)
	job := place.Jobs("slow", func(context.Context, int) error {
		for blocked.Load() {
			pass(time.Second)
		}
		ran.Add(1)
		return nil
	})
	kind := place.Entities("campaign", zeroState[fund], place.Transactional(), place.Shards(1), place.MaxAttempts(2))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := newPostedTurn(func(_ *fund, self *banyan.Self) (err error) {
			for i := 0; i < perTurn && err == nil; i++ {
				err = job.Add(self, i)
			}
			return err
		})
		for range turns {
			must(t, place.Post(c.On(0), kind.Of("a"), m))
		}
		c.Pass(10 * time.Second)
		if s := friend.Of[place.Placer]().Outbox(c.Service(0).Placer); s.Posts != 1 || s.Failures != 0 {
			t.Errorf("want one post that waits, and no failure: %+v", s)
		}
		blocked.Store(false)
		c.Pass(20 * time.Second)
		if ran.Load() != turns*perTurn {
			t.Errorf("%d jobs ran, want %d: %+v", ran.Load(), turns*perTurn, friend.Of[place.Placer]().Outbox(c.Service(0).Placer))
		}
	}, kind, job)
}
