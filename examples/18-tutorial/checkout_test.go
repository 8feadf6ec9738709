// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestCheckoutSurvivesItsNode(t *testing.T) {
	mailed := make(chan string, 100)
	fake := service.Provide(func(context.Context, *service.Service) (Mailer, error) {
		return func(_ context.Context, id string, _ Order) error { mailed <- id; return nil }, nil
	})
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), carts.Of("ann"), AddItem{Item: "tea"}); err != nil {
			t.Fatal(err)
		}
		holder := c.Where(carts, "ann")
		ctx := c.On((holder + 1) % 3)
		checkout := func() {
			if _, err := banyan.Call(ctx, carts.Of("ann"), Checkout{}, place.Once("order-1")); err != nil {
				t.Fatal(err)
			}
		}
		checkout()
		c.Kill(holder)
		c.Pass(30 * time.Second)
		checkout() // the client repeats its request
		c.Pass(10 * time.Second)

		if tea, found, err := products.Peek(ctx, "tea"); !found || tea.Sold != 1 {
			t.Errorf("got %+v, %v, want one sale", tea, err)
		}
		if page, _, err := orders.Page(ctx, "ann", "", 20, place.Newest); len(page) != 1 {
			t.Errorf("got %+v, %v, want one order", page, err)
		}
		if len(mailed) == 0 {
			t.Error("no receipt was sent")
		}
	}, append(parts, fake, servicetest.FewShards())...)
}
