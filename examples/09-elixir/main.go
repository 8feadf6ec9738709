// SPDX-License-Identifier: Apache-2.0

// Chapter 9: a service for an Elixir application. README.md shows how to run it.
package main

import (
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

func main() {
	service.Main("shop", service.Expose(carts, history, bySize, mails, checkout, payment))
}

// Cart is an entity, where Horde would have a GenServer.
type Cart struct {
	Items map[string]int
	Size  int
}

var (
	history = place.Log[AddItem]("history")
	bySize  = place.IndexBy("size", place.Desc(func(c *Cart) int { return c.Size }))
	carts   = place.Entities("cart", newCart, place.Shards(12), history, bySize)
)

func newCart(context.Context, *banyan.Self) (*Cart, error) {
	return &Cart{Items: map[string]int{}}, nil
}

// AddItem is Banyan.message(:add_item, item: "tea", count: 2) in Elixir.
type AddItem struct {
	Item  string
	Count int
}

func init() { banyan.RegisterCall[AddItem]("%add_item") }

var errCount = service.Error("invalid_count", http.StatusBadRequest, "the count must be positive")

// Call returns the number of items in the cart.
func (m AddItem) Call(c *Cart, self *banyan.Self) (int, error) {
	if m.Count < 1 {
		return 0, errCount
	}
	c.Items[m.Item] += m.Count
	c.Size += m.Count
	return c.Size, history.Append(self, m)
}

// Mail is the argument of a job.
type Mail struct{ To, Subject string }

// Banyan stores, limits and retries these jobs. Shop.Mailer in web/lib/shop.ex runs them.
var mails = place.Jobs("mail", service.Perform[Mail]("Shop.Mailer"), place.JobTimeout(10*time.Second))

// Order is the input of a workflow.
type Order struct{ User string }

const payment workflow.Signal[int] = "payment"

var checkout = workflow.Define("checkout", func(r *workflow.Run, o Order) (cents int, err error) {
	cents, err = workflow.Await(r, payment, time.Hour)
	if err != nil {
		return 0, err
	}
	_, err = workflow.Step(r, "thank", thank, o)
	return cents, err
})

func thank(ctx context.Context, o Order) (bool, error) {
	return true, mails.Enqueue(ctx, Mail{To: o.User, Subject: "Thank you"})
}
