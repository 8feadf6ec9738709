// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Order is what a user has bought.
type Order struct {
	User  string
	Items []string
}

var orders = place.Log[Order]("orders")

var errEmpty = service.Error("cart_empty", http.StatusConflict, "the cart is empty")

// Checkout turns a cart into an order.
type Checkout struct{}

// Call empties the cart, and commits the posts, the job and the log entry with it.
func (Checkout) Call(c *Cart, self *banyan.Self) (Order, error) {
	if len(c.Items) == 0 {
		return Order{}, errEmpty
	}
	order := Order{User: place.Key(self), Items: c.Items}
	c.Items = nil
	for _, item := range order.Items {
		if err := place.Post(self, products.Of(item), Sell{Count: 1}); err != nil {
			return Order{}, err
		}
	}
	return order, errors.Join(receipts.Add(self, order), orders.Append(self, order))
}

func init() { banyan.RegisterCall[Checkout]("%cart_checkout") }
