// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// No call of a client fails, and each takes effect once, while every node fails in turn.
func TestClientFailsOver(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	till := place.Singleton("till", newPatron, place.Transactional())
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		ctx, done := c.Dial("cli@sim"), make(chan struct{})
		var work sync.WaitGroup
		for i := range 9 {
			var to banyan.Dest[*patron] = b.Of(fmt.Sprint("k", i))
			if i == 0 {
				to = till
			}
			work.Go(func() {
				for want := int64(1); ; want++ {
					if got, err := banyan.Call(ctx, to, visit{Cents: 1}, banyan.Timeout(10*time.Second)); got != want || err != nil {
						t.Errorf("destination %d: got %d, %v; want %d", i, got, err, want)
						return
					}
					select {
					case <-done:
						return
					case <-time.After(300 * time.Millisecond):
					}
				}
			})
		}
		for node := range 5 {
			switch node % 3 {
			case 0:
				c.Sim.PowerOff(string(name(node)))
			case 1:
				c.Kill(node)
			default:
				c.Stop(node)
			}
			c.Pass(5 * time.Second)
			if err := c.Restart(node); err != nil {
				t.Fatal(err)
			}
		}
		close(done)
		work.Wait()
	}, b.Kind, till)
}

func TestClientHasKeysCastsAndClearErrors(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx := c.Dial("cli@sim")
		for range 2 {
			if cents, err := banyan.Call(ctx, b.Of("ann"), visit{Cents: 10}, place.Once("k")); cents != 10 || err != nil {
				t.Errorf("got %d, %v", cents, err)
			}
		}
		if cents, err := banyan.Call(c.On(1), b.Of("ann"), visit{Cents: 10}, place.Once("k")); cents != 10 || err != nil {
			t.Errorf("a member with the same key got %d, %v", cents, err)
		}
		c.Pass(5 * time.Second) // it sleeps
		if err := banyan.Cast(ctx, b.Of("ann"), fine{3}); err != nil {
			t.Fatal(err)
		}
		if cents := b.visit(t, ctx, "ann", visit{}); cents != 7 {
			t.Errorf("after a cast: %d", cents)
		}
		_, err := banyan.Call(ctx, place.Entities("patorn", newPatron, place.Unsaved()).Of("ann"), visit{})
		if !errors.Is(err, banyan.ErrNotDelivered) || !strings.Contains(err.Error(), `declares ["patron"]`) {
			t.Errorf("an unknown kind: %v", err)
		}
		if _, err := gather(declarePatrons(1).debt.Lookup(ctx, 1)); err == nil || !strings.Contains(err.Error(), "does not declare it") {
			t.Errorf("an unknown index: %v", err)
		}
		if err := place.Post(ctx, b.Of("ann"), fine{1}); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("a post: %v", err)
		}
		c.Sim.Isolate("cli@sim")
		c.Pass(5 * time.Second)
		if _, err := banyan.Call(ctx, b.Of("ann"), visit{Cents: 1}); !errors.Is(err, banyan.ErrNotDelivered) {
			t.Errorf("without any member: %v", err)
		}
		c.Sim.HealAll()
		if cents := b.visit(t, ctx, "ann", visit{}); cents != 7 {
			t.Errorf("after the partition: %d", cents)
		}
	}, b.Kind)
}
