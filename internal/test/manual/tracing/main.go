// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Cart struct {
	Tenant string
	Items  []string
}

func NewCart(context.Context, *banyan.Self) (*Cart, error) { return &Cart{}, nil }

var carts = place.Entities("cart", NewCart)

type AddItem struct{ Item string }

func init() { banyan.RegisterCall[AddItem]("%add_item") }

type tenantKey struct{}

func init() { banyan.Carry[string]("tenant", tenantKey{}) }

func (m AddItem) Call(c *Cart, self *banyan.Self) (int, error) {
	c.Tenant, _ = self.Value(tenantKey{}).(string) // as in the caller's context
	self.Logger().Info("adding")                   // tenant=acme process=cart/ann
	c.Items = append(c.Items, m.Item)
	return len(c.Items), nil
}

type roleKey struct{}

type Refund struct{}

var ErrForbidden = errors.New("forbidden")

func authorize(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
	if _, admin := s.Message.(Refund); !s.Handling && admin && ctx.Value(roleKey{}) != "admin" {
		return ErrForbidden
	}
	return next(ctx)
}

func main() { service.Main("shop", carts, service.With(banyan.WithInterceptor(authorize))) }
