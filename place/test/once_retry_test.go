// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestRetentionCountsFromReply(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ann := funds.Of("ann") // keeps replies for a minute
		_, err := banyan.Call(c.On(0), ann, park{7}, place.Once("a"))
		expectError(t, err, "time")
		c.Pass(50 * time.Second)
		_, err = banyan.Call(c.On(0), ann, unpark{})
		must(t, err)
		c.Pass(20 * time.Second)
		_, err = banyan.Call(c.On(0), ann, park{7}, place.Once("a"))
		must(t, errors.Join(err, hasCents(c, ann, 7)))
	}, funds)
}

// TestKeyExpiresWithItsNestedCalls repeats a key across its expiry. Each repeat has both effects or neither.
func TestKeyExpiresWithItsNestedCalls(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		var s statement
		for range 70 {
			var err error
			s, err = banyan.Call(c.On(0), funds.Of("ann"), deposit{Cents: 5, Via: "bob"}, place.Once("a"))
			must(t, errors.Join(err, hasCents(c, funds.Of("bob"), s.Cents)))
			c.Pass(2 * time.Second)
		}
		if s.Cents != 10 {
			t.Errorf("%d cents, want 10", s.Cents)
		}
	}, funds)
}

func TestNestedCallOfRetriedPost(t *testing.T) {
	needs.Time(t)
	slow := place.Entities("slow", zeroState[fund], place.Transactional(), place.Shards(1), place.KeepReceipts(time.Minute))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		healed := time.Now().Add(5 * time.Minute)
		m := newPostedTurn(func(f *fund, self *banyan.Self) error {
			if _, err := banyan.Call(self, funds.Of("bob"), deposit{Cents: 1}); err != nil || time.Now().Before(healed) {
				return errors.Join(err, errDeclined)
			}
			f.Cents++
			return nil
		})
		must(t, place.Post(c.On(0), slow.Of("ann"), m))
		c.Pass(7 * time.Minute)
		must(t, errors.Join(hasCents(c, slow.Of("ann"), 1), hasCents(c, funds.Of("bob"), 1)))
	}, funds, slow)
}

func TestUnavailableCalleeIsNotStored(t *testing.T) {
	var down atomic.Bool
	shaky := place.Entities("shaky", func(context.Context, *banyan.Self) (*fund, error) {
		if down.Load() {
			return nil, errors.New("no configuration yet")
		}
		return &fund{}, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := handle[fund]{newPostedTurn(func(_ *fund, self *banyan.Self) error {
			_, err := banyan.Call(self, shaky.Of("x"), deposit{Cents: 1})
			return err
		}).ID}
		down.Store(true)
		_, err := banyan.Call(c.On(0), funds.Of("ann"), m, place.Once("a"), banyan.Timeout(20*time.Second))
		expectError(t, err, "failed to start")
		down.Store(false)
		c.Pass(20 * time.Second)
		_, err = banyan.Call(c.On(0), shaky.Of("x"), readFund{})
		must(t, err)
		_, err = banyan.Call(c.On(0), funds.Of("ann"), m, place.Once("a"))
		must(t, err)
	}, funds, shaky)
}

func TestAttemptsSurviveMoves(t *testing.T) {
	needs.Time(t)
	twelve := place.Entities("twelve", zeroState[fund], place.Transactional(), place.Shards(1), place.MaxAttempts(12))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		var runs atomic.Int64
		m := newPostedTurn(func(*fund, *banyan.Self) error { runs.Add(1); return errDeclined })
		must(t, place.Post(c.On(0), twelve.Of("a"), m))
		for i := range 5 {
			c.Pass(time.Minute)
			c.Move(twelve, "a", (c.Where(twelve, "a")+1+i%2)%3)
		}
		if n := len(deadLetters(t, c)); n != 1 {
			t.Errorf("%d dead letters after %d failures", n, runs.Load())
		}
	}, twelve)
}
