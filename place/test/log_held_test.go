// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The first failure sets a key aside, and its later attempts take another path. Neither may delay other keys.
func TestEachDelayOfAnEntryHoldsUpOnlyItsKey(t *testing.T) {
	const delay = 10 * time.Second
	var got events
	answers := map[string]error{"slow": place.NotNow(errDeclined, delay)}
	log := place.Log[int]("readings")
	devices := place.Entities("device", zeroState[fund], place.Transactional(), place.Shards(1), log)
	forward := log.Consume("forward", func(ctx context.Context, batch []place.Logged[int]) error {
		for _, e := range batch {
			got.add(e.Key)
			if err := turnOf(ctx, funds.Of(e.Key), func(*fund, *banyan.Self) error { return answers[e.Key] }); err != nil {
				return err
			}
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		record := func(key string) {
			inTurn(t, c, devices.Of(key), func(self *banyan.Self) error { return log.Append(self, 1) })
			c.Pass(time.Second)
		}
		record("slow")
		record("healthy")
		c.Pass(delay)
		record("healthy")
		got.expect(t, "slow", "healthy", "slow", "healthy")
	}, funds, devices, forward)
}
