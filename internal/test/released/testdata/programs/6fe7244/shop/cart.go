package main

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
)

// Cart is what one user has chosen. Its exported fields are saved whenever a message has changed them.
type Cart struct{ Items []string }

func newCart(context.Context, *banyan.Self) (*Cart, error) { return &Cart{}, nil }

// AddItem puts something into a cart. Its Call method runs in the cart's process, one message at a time.
type AddItem struct{ Item string }

// ErrFull is the answer to one item too many.
var ErrFull = errors.New("the cart is full")

// Call gives all items.
func (m AddItem) Call(c *Cart, _ *banyan.Self) ([]string, error) {
	if len(c.Items) == 100 {
		return nil, ErrFull
	}
	c.Items = append(c.Items, m.Item)
	return c.Items, nil
}

// ListItems asks for all items.
type ListItems struct{}

// Idempotent: it may be asked twice, so it is sent again when a node is lost.
func (ListItems) Idempotent() bool { return true }

// Call gives all items.
func (ListItems) Call(c *Cart, _ *banyan.Self) ([]string, error) { return c.Items, nil }

func init() {
	banyan.RegisterCall[AddItem]("cart_add")
	banyan.RegisterCall[ListItems]("cart_list")
}
