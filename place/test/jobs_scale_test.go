// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// TestMillionJobs queues them for one tenant, on a real node. It logs how long the job of another tenant then takes
// to start.
func TestMillionJobs(t *testing.T) {
	needs.Nightly(t)
	const senders, turns, perTurn = 4, 50, 5000
	started := make(chan struct{})
	kind := place.Entities("tenant", zeroState[fund], place.Transactional(), place.Shards(4))
	job := place.Jobs("import", func(ctx context.Context, tenant string) error {
		if tenant == "small" {
			started <- struct{}{}
		} else {
			pass(200 * time.Millisecond)
		}
		return nil
	}, place.LimitBy(itself, 0))
	node := openNode(t, kind, job)
	ctx := node.Context(t.Context())
	add := func(key, tenant string, n int) error {
		return turnOf(ctx, kind.Of(key), func(_ *fund, self *banyan.Self) (err error) {
			for i := 0; i < n && err == nil; i++ {
				err = job.Add(self, tenant)
			}
			return err
		})
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc >> 20)
	}
	before, began := heap(), time.Now()
	var work sync.WaitGroup
	for sender := range senders {
		work.Go(func() {
			for range turns {
				if err := add(fmt.Sprint(sender), "big", perTurn); err != nil {
					t.Error(err)
				}
			}
		})
	}
	work.Wait()
	grown, due := heap()-before, friend.Of[place.Placer]().Outbox(node.Placer).Jobs
	t.Logf("%d jobs are due after %v; the heap has grown by %d MiB", due, time.Since(began), grown)
	if due < senders*turns*perTurn*95/100 || grown > 200 {
		t.Error("too few are counted, or too many are in memory")
	}
	for range 5 {
		began = time.Now()
		must(t, add("0", "small", 1))
		<-started
		t.Logf("another tenant's job started after %v", time.Since(began))
	}
}
