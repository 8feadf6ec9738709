// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/supervisor"
)

// deferFor changes the state, so that the call cannot be resent, and replies after d.
func deferFor(t *testing.T, d time.Duration) Do {
	return handle(t, fmt.Sprint("defer ", d), func(o *Order, self *banyan.Self) error {
		o.Done++
		later := banyan.Defer[int](self)
		self.Go(func(ctx context.Context) error {
			select {
			case <-time.After(d):
				_ = later.Reply(1)
			case <-ctx.Done():
			}
			return nil
		})
		return nil
	})
}

// load makes a call for a new key every 100 ms until stop is called, which returns the longest of them.
func load(t *testing.T, c *servicetest.Cluster, kind *place.Kind[*Order], m Do) (stop func() time.Duration) {
	var stopped atomic.Bool
	var calls sync.WaitGroup
	var mu sync.Mutex
	var longest time.Duration
	calls.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			calls.Go(func() {
				began := time.Now()
				if err := <-goCall(c.On(0), kind.Of(fmt.Sprint("other", i)), m); err != nil {
					t.Errorf("call %d: %v", i, err)
				}
				mu.Lock()
				defer mu.Unlock()
				longest = max(longest, time.Since(began))
			})
			c.Pass(100 * time.Millisecond)
		}
	})
	return func() time.Duration {
		stopped.Store(true)
		calls.Wait()
		return longest
	}
}

// TestMoveWaitsForDeferredReplies has an entity, a singleton and a child owe a reply for 12 s. Other keys of the shard
// get calls of the same type meanwhile.
func TestMoveWaitsForDeferredReplies(t *testing.T) {
	single := place.Singleton("single", zero[Order], place.Transactional())
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("order", zero[Order]), place.Transactional()))
	placed := []place.Placed{orders, single, tree}
	for name, leave := range map[string]func(*testing.T, *servicetest.Cluster){
		"drain": func(_ *testing.T, c *servicetest.Cluster) { c.Stop(doomed) },
		"move":  func(t *testing.T, c *servicetest.Cluster) { moveAll(t, c, placed, survivor) },
	} {
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				c.Pass(5 * time.Second)
				moveAll(t, c, placed, doomed)
				var replies []<-chan error
				for _, to := range []banyan.Dest[*Order]{orders.Of("slow"), single, place.To[*Order](tree, "order")} {
					replies = append(replies, goCall(c.On(0), to, deferFor(t, 12*time.Second)))
				}
				stop := load(t, c, orders, handle(t, "quick", func(o *Order, _ *banyan.Self) error { o.Done++; return nil }))
				c.Pass(200 * time.Millisecond)
				leave(t, c)
				for _, done := range replies {
					must(t, <-done)
				}
				if longest := stop(); longest > 500*time.Millisecond || c.Where(orders, "slow") == doomed {
					t.Errorf("another key waited for %v of virtual time; the shard is on node %d", longest, c.Where(orders, "slow"))
				}
			}, placed...)
		})
	}
}

// TestDrainUnderDeferredCalls drains a node whose shards are never without a deferred reply.
func TestDrainUnderDeferredCalls(t *testing.T) {
	kind := place.Entities("order", zero[Order], place.Transactional(), place.Shards(18))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(5 * time.Second)
		stop := load(t, c, kind, deferFor(t, 4*time.Second))
		c.Pass(4 * time.Second)
		c.Stop(doomed)
		stop()
	}, kind)
}

// TestDrainOutlastsLongPolls checks that a reply that never comes neither stops a drain nor holds up its own key.
func TestDrainOutlastsLongPolls(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(orders, "", doomed)
		poll := handle(t, "poll", func(o *Order, self *banyan.Self) error {
			if o.Done == 0 {
				banyan.Defer[int](self)
			}
			return nil
		})
		read, write := goCall(c.On(0), orders.Of("a"), Read(poll)), goCall(c.On(0), orders.Of("a"), poll)
		c.Pass(100 * time.Millisecond)
		var drain sync.WaitGroup
		drain.Go(func() { c.Stop(doomed) })
		c.Pass(15 * time.Second)
		_, err := banyan.Call(c.On(0), orders.Of("a"), handle(t, "publish", func(o *Order, _ *banyan.Self) error { o.Done++; return nil }),
			banyan.Timeout(time.Second))
		must(t, err)
		drain.Wait()
		must(t, <-read)
		must(t, <-write)
	}, orders)
}

func moveAll(t *testing.T, c *servicetest.Cluster, placed []place.Placed, node int) {
	t.Helper()
	for _, p := range placed {
		name := p.(interface{ Name() string }).Name()
		must(t, friend.Of[place.Placer]().Move(c.On(0), c.Service(0).Placer, name, c.Service(node).Node.Name()))
	}
}
