// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// cost is the work of all nodes, in total or per request.
type cost struct{ entries, frames, bytes float64 }

func totalCost(c *servicetest.Cluster, nodes int) (sum cost) {
	for node := range nodes {
		s := c.Service(node)
		counts := friend.Of[db.DB]().Counts(s.DB)
		sum.entries, sum.frames = sum.entries+float64(counts.Entries), sum.frames+float64(counts.Frames)
		sum.bytes += float64(s.Node.Transport().(*dist.Transport).Stats().BytesOut)
	}
	return sum
}

// requestCost has each node write 100 times a second to random keys, and measures after a warm-up.
func requestCost(t *testing.T, nodes int) (each cost) {
	const keysPerNode, requests, interval = 100, 200, 10 * time.Millisecond
	carts := place.Entities("cart", startOldCart, place.Transactional(), place.Shards(384))
	servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
		load := func(seed uint64, requests int) {
			var work sync.WaitGroup
			for node := range nodes {
				work.Go(func() {
					random := rand.New(rand.NewPCG(seed, uint64(node)))
					for range requests {
						<-time.After(time.Duration(random.Int64N(int64(2 * interval))))
						cart := carts.Of(fmt.Sprint(random.IntN(keysPerNode * nodes)))
						if _, err := banyan.Call(c.On(node), cart, oldAdd{1}); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			work.Wait()
		}
		for last := -1.0; last != totalCost(c, nodes).entries; c.Pass(15 * time.Second) { // until nothing splits or moves
			last = totalCost(c, nodes).entries
		}
		load(1, 2*requests)
		before := totalCost(c, nodes)
		load(2, requests)
		after, n := totalCost(c, nodes), float64(nodes*requests)
		each = cost{(after.entries - before.entries) / n, (after.frames - before.frames) / n, (after.bytes - before.bytes) / n}
		t.Logf("%d nodes: %.2f entries, %.2f frames and %.0f bytes per request", nodes, each.entries, each.frames, each.bytes)
	}, carts)
	return each
}

func TestCostPerRequestIsFlat(t *testing.T) {
	needs.Nightly(t)
	servicetest.UseCopies(t, 3)
	few, many := requestCost(t, 6), requestCost(t, 48)
	if many.entries > 1.2*few.entries || many.frames > 1.2*few.frames || many.bytes > 1.2*few.bytes {
		t.Errorf("a request costs %+v on 48 nodes, and %+v on 6", many, few)
	}
}
