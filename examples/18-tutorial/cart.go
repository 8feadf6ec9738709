// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
)

// Cart is the state of one user's cart. Its exported fields are committed before a reply is sent.
type Cart struct{ Items []string }

func newCart(context.Context, *banyan.Self) (*Cart, error) { return &Cart{}, nil }

// AddItem adds an item to a cart. Its Call method runs in the cart's process, one message at a time.
type AddItem struct{ Item string }

// Contents is the reply to both messages. A struct can gain fields later, which a slice cannot.
type Contents struct{ Items []string }

// ErrFull is returned when a cart has reached its item limit.
var ErrFull = service.Error("cart_full", http.StatusUnprocessableEntity, "the cart is full")

// Call returns all items. If it returns an error, its changes are rolled back.
func (m AddItem) Call(c *Cart, _ *banyan.Self) (Contents, error) {
	if len(c.Items) == 100 {
		return Contents{}, ErrFull
	}
	c.Items = append(c.Items, m.Item)
	return Contents{Items: c.Items}, nil
}

// ListItems asks for all items.
type ListItems struct{}

// ReadOnly promises that Call does not change the cart, so the state is not encoded.
func (ListItems) ReadOnly() bool { return true }

// Call returns all items.
func (ListItems) Call(c *Cart, _ *banyan.Self) (Contents, error) {
	return Contents{Items: c.Items}, nil
}

// One line registers a message, its reply and the types in them. With a name that begins with "%", they can gain fields
// in a rolling update. Do not change a name after it has been deployed.
func init() {
	banyan.RegisterCall[AddItem]("%cart_add")
	banyan.RegisterCall[ListItems]("%cart_list")
}
