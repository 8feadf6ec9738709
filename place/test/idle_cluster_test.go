// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// TestPollsWakeNoGroup uses pass, because Cluster.Pass would skip the polls.
func TestPollsWakeNoGroup(t *testing.T) {
	needs.Time(t)
	const nodes = 3
	kind := place.Entities("idle", func(context.Context, *banyan.Self) (*fund, error) { return &fund{}, nil }, place.Transactional())
	servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
		frames := func() (sum uint64) {
			for i := range nodes {
				sum += friend.Of[db.DB]().Counts(c.Service(i).DB).Frames
			}
			return sum
		}
		pass(90 * time.Second) // each shard has looked for expired receipts
		before := frames()
		pass(30 * time.Second)
		if sent := frames() - before; sent > 0 {
			t.Errorf("the groups of an idle cluster have sent %d frames", sent)
		}
	}, kind)
}

func TestPauseReachesNodeThatMissedIt(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Sim.Isolate(string(c.Service(2).Node.Name()))
		c.Pass(30 * time.Second) // its connections close
		must(t, place.At(c.Service(0).Node.Name()).PauseJobs(c.On(0), place.AllWork))
		c.Sim.HealAll()
		c.Pass(30 * time.Second)
		if friend.Of[place.Placer]().Outbox(c.Service(2).Placer).Paused != place.AllWork {
			t.Error("the node does not know of the pause")
		}
	}, funds)
}
