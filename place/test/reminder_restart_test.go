// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// TestRemindersOfOneMomentAllFire has more sleeping entities due at once than a shard reads in its first pages.
func TestRemindersOfOneMomentAllFire(t *testing.T) {
	const keys = 50
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		due := time.Now().Add(time.Minute)
		remind := do(func(_ *purse, self *banyan.Self) error { return place.Remind(self, "r", due, addCents(1)) })
		for i := range keys {
			_, err := banyan.Call(c.On(0), purses.Of(fmt.Sprint(i)), remind)
			must(t, err)
		}
		c.Kill(0)
		must(t, c.Restart(0))
		c.Pass(time.Until(due) + 5*time.Second)
		for i := range keys {
			p, _, err := purses.Peek(c.On(0), fmt.Sprint(i)) // a call would wake it
			must(t, err)
			if p.Cents != 1 {
				t.Fatalf("the reminder of key %d has fired %d times", i, p.Cents)
			}
		}
	}, purses)
}
