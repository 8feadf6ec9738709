// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
)

// Without a cluster nobody else makes a lost link again. Calls do not wait for that, and an unused router does nothing.
func TestRouterMakesALostLinkAgain(t *testing.T) {
	bubble(t, 1, []string{"a@sim", "b@sim"}, func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		r := route.New(a, banyan.Refs(far(t, a, clerks(t, c.Node("b@sim"), 1))...))
		c.Reset("a@sim", "b@sim")
		sleep(time.Minute)
		if len(a.Nodes()) != 0 {
			t.Fatal("a router that nobody uses has made a link")
		}
		c.Partition("a@sim", "b@sim")
		for range 20 {
			began := time.Now()
			if _, err := banyan.Call(outside(a), r, twice{}); !errors.Is(err, route.ErrNoTarget) || time.Since(began) > 0 {
				t.Fatalf("while the node is cut off: %v after %v", err, time.Since(began))
			}
			sleep(time.Second)
		}
		c.HealAll()
		for began := time.Now(); ; sleep(100 * time.Millisecond) {
			if _, err := banyan.Call(outside(a), r, twice{}); err == nil {
				break
			} else if time.Since(began) > 7*time.Second {
				t.Fatal(err)
			}
		}
	})
}
