// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Product is the state of one product.
type Product struct{ Sold int }

func newProduct(context.Context, *banyan.Self) (*Product, error) { return &Product{}, nil }

var products = place.Entities("product", newProduct)

// Sell records a sale.
type Sell struct{ Count int }

// Cast handles a message that has no reply.
func (m Sell) Cast(p *Product, _ *banyan.Self) error {
	p.Sold += m.Count
	return nil
}

func init() { banyan.RegisterCast[Sell]("%product_sell") }
