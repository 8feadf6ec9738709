// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"iter"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestEachWatcherOwnsItsState(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, runScript(c, purses.Of("ann"), func(p *purse, _ *banyan.Self) error {
			p.Cents, p.Tags["a"] = 1, 1
			return nil
		}))
		for range 3 {
			next, stop := iter.Pull2(purses.Watch(c.On(0), "ann"))
			defer stop()
			p, err, _ := next()
			must(t, err)
			if p.Cents != 1 || p.Tags["a"] != 1 {
				t.Errorf("a watcher got the changes of another: %+v", p)
			}
			p.Cents, p.Tags["a"] = 2, 2
		}
	}, purses)
}
