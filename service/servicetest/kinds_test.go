// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

type basket struct{ Items int }

type fillBasket struct{}

func (fillBasket) Call(b *basket, _ *banyan.Self) (int, error) {
	b.Items++
	return b.Items, nil
}

func init() { banyan.RegisterCall[fillBasket]("%fill_basket") }

func newBasket(context.Context, *banyan.Self) (*basket, error) { return &basket{}, nil }

func TestUndeclaredKindRaisesAlarm(t *testing.T) {
	baskets := place.Entities("basket", newBasket, place.Transactional(), place.Shards(4))
	unused := place.Entities("unused", newBasket, place.Transactional(), place.Shards(4))
	expiring := place.Entities("basket", newBasket, place.Transactional(), place.Shards(4), place.ExpireAfter(time.Minute))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), baskets.Of("ann"), fillBasket{}); err != nil {
			t.Fatal(err)
		}
		update := func(node int, placed ...place.Placed) {
			t.Helper()
			if err := c.Update(node, placed...); err != nil {
				t.Fatal(err)
			}
		}
		update(0, unused)
		monitor := sysmon.Start(c.Service(0).Node)
		ctx, cancel := context.WithCancel(c.On(0))
		defer cancel()
		go friend.Of[service.Service]().Watch(ctx, c.Service(0), monitor)
		expect := func(when string, want ...string) {
			t.Helper()
			c.Pass(30 * time.Second)
			var got []string
			for _, a := range monitor.Alarms() {
				if a.Kind == "kind is not declared" {
					got = append(got, a.On)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: alarms about %q, want %q", when, got, want)
			}
		}
		expect("during the update")
		update(1, unused)
		update(2, unused)
		expect("after the update", "basket")

		var warned []string
		_, err := friend.Of[place.Placer]().CheckStates(ctx, c.Service(0).DB, []place.Placed{unused},
			func(f placehook.Finding) { warned = append(warned, f.Name) })
		if err != nil || !slices.Equal(warned, []string{"basket"}) {
			t.Errorf("-check-state warns of %q, error %v", warned, err)
		}

		update(0, unused, place.Retire("basket"))
		if kinds, err := friend.Of[place.Placer]().UndeclaredKinds(c.On(0), c.Service(0).Placer); len(kinds) > 0 || err != nil {
			t.Errorf("got %q, %v for a retired kind", kinds, err)
		}
		update(0, unused)
		cancel()
		monitor = sysmon.Start(c.Service(0).Node)
		ctx, cancel = context.WithCancel(c.On(0))
		defer cancel()
		go friend.Of[service.Service]().Watch(ctx, c.Service(0), monitor)
		update(2, unused, expiring)
		expect("while one node declares it")
		c.Pass(10 * time.Minute)
		update(2, unused)
		expect("after its entities have expired")
	}, baskets, unused)
}
