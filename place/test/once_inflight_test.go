// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// TestRepeatDuringCommitGetsTheFirstReply repeats a call while its commit is on the network.
func TestRepeatDuringCommitGetsTheFirstReply(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ann := funds.Of("ann")
		c.Move(funds, "ann", 0)
		must(t, hasCents(c, ann, 0))
		_, err := banyan.Call(c.On(0), ann, deposit{Cents: 1}, place.Once("first"))
		must(t, err)
		c.Pass(time.Second)
		for _, peer := range []string{"n1@sim", "n2@sim"} {
			c.Sim.Delay("n0@sim", peer, 50*time.Millisecond, 50*time.Millisecond)
		}
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() {
				s, err := banyan.Call(c.On(0), ann, deposit{Cents: 10}, place.Once("a"))
				if s.Cents != 11 || err != nil {
					t.Errorf("got %d cents, %v, want 11", s.Cents, err)
				}
			})
			c.Pass(10 * time.Millisecond)
		}
		calls.Wait()
		must(t, hasCents(c, ann, 11))
	}, funds)
}

// TestResentCallPostsOnce loses the holder and the reply of a call whose only effect is a post.
func TestResentCallPostsOnce(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ann, bob := funds.Of("ann"), savedFunds.Of("bob")
		c.Move(funds, "ann", 1)
		c.Move(savedFunds, "bob", 0)
		client := c.Dial("cli@sim")
		_, err := banyan.Call(client, ann, deposit{Cents: 1})
		must(t, err)
		done := make(chan error, 1)
		go func() {
			done <- turnOf(client, ann, func(_ *fund, self *banyan.Self) error {
				c.Sim.Drop("n1@sim", "cli@sim")
				return place.Post(self, bob, credit{1, "paid"})
			})
		}()
		c.Pass(time.Second)
		expectLog(t, c, bob, "paid")
		if len(done) > 0 {
			t.Fatalf("the reply was not lost: %v", <-done)
		}
		c.Kill(1)
		c.Sim.Reset("n1@sim", "cli@sim")
		must(t, <-done)
		c.Pass(5 * time.Second)
		expectLog(t, c, bob, "paid")
	}, funds, savedFunds)
}
