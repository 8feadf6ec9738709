// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestEmptyShardsDrainInFewCommits(t *testing.T) {
	const shards = 256
	kind := place.Entities("empty", zeroState[dunning], place.Transactional(), place.Shards(shards))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		proposed := func() (entries uint64) {
			for node := range 3 {
				entries += friend.Of[db.DB]().Counts(c.Service(node).DB).Entries
			}
			return entries
		}
		c.Pass(10 * time.Second)
		before := proposed()
		must(t, c.Service(2).Cluster.Quiesce(c.On(2)))
		c.Pass(time.Second)
		if n := proposed() - before; n > shards/6 {
			t.Errorf("moving about %d shards took %d commits", shards/3, n)
		}
	}, kind)
}

func TestLateDrainNamesWhatIsLeft(t *testing.T) {
	kind := build[dunning]()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(5 * time.Second)
		node := c.Where(kind, "ann")
		var turn sync.WaitGroup
		defer turn.Wait()
		turn.Go(func() {
			_ = turnOf(c.On(node), kind.Of("ann"), func(*dunning, *banyan.Self) error { // only its duration matters
				<-time.After(4 * time.Second)
				return nil
			})
		})
		c.Pass(time.Second)
		ctx, cancel := context.WithTimeout(c.On(node), 2*time.Second)
		defer cancel()
		expectError(t, c.Service(node).Cluster.Quiesce(ctx), `shards of "wallet": 1`)
	}, kind)
}
