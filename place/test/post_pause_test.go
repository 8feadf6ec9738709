// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
)

// movableSenders has a shard that moves without that of funds.
var movableSenders = place.Entities("movable_sender", zeroState[fund], place.Transactional(), place.Shards(1))

func TestVoidPostDoesNotHoldUpLaterOnes(t *testing.T) {
	replace := func(self *banyan.Self) error {
		return place.Post(self, funds.Of("bob"), creditCent{}, place.Named("n"))
	}
	cancel := func(self *banyan.Self) error {
		return errors.Join(place.Cancel(self, "n"), place.Post(self, funds.Of("bob"), creditCent{}))
	}
	for name, test := range map[string]struct {
		void  func(*banyan.Self) error
		takes time.Duration // the handler of the first post
		moves bool
	}{
		"replaced":                    {void: replace},
		"canceled":                    {void: cancel},
		"canceled during its attempt": {void: cancel, takes: 5 * time.Second},
		"canceled after a move":       {void: cancel, moves: true},
	} {
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 2, func(c *servicetest.Cluster) {
				c.Move(movableSenders, "ann", 0)
				pauses := newPostedTurn(func(*fund, *banyan.Self) error {
					<-time.After(test.takes)
					return place.NotNow(errors.New("not ready"), time.Hour)
				})
				inTurn(t, c, movableSenders.Of("ann"), func(self *banyan.Self) error {
					return place.Post(self, funds.Of("bob"), pauses, place.Named("n"))
				})
				c.Pass(time.Second)
				if test.moves {
					c.Move(movableSenders, "ann", 1)
					c.Pass(time.Second)
				}
				inTurn(t, c, movableSenders.Of("ann"), test.void)
				c.Pass(20 * time.Second)
				must(t, hasCents(c, funds.Of("bob"), 1))
			}, funds, movableSenders)
		})
	}
}

func TestRepeatedDelayOfAWaitingPostSurvivesAMove(t *testing.T) {
	const pause = time.Minute
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		c.Move(movableSenders, "ann", 0)
		var runs atomic.Int32
		waits := newPostedTurn(func(*fund, *banyan.Self) error {
			runs.Add(1)
			return place.NotNow(registry.ErrOffline, pause)
		})
		inTurn(t, c, movableSenders.Of("ann"), func(self *banyan.Self) error { return place.Post(self, funds.Of("bob"), waits) })
		for runs.Load() < 2 {
			c.Pass(time.Second)
		}
		c.Pass(time.Second)
		c.Move(movableSenders, "ann", 1)
		c.Pass(pause / 2)
		if got := runs.Load(); got != 2 {
			t.Errorf("the handler has run %d times, want 2", got)
		}
	}, funds, movableSenders)
}
