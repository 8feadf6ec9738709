// SPDX-License-Identifier: Apache-2.0

// Tickets is the shop of examples/15-tickets on PostgreSQL:
//
//	go run -C contrib/postgres ./tickets -postgres postgres://localhost/shop
//
// With -postgres, the flags of the embedded database are accepted and ignored.
package main

import (
	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/examples/15-tickets/shop"
	"github.com/banyan-go/banyan/service"
)

func main() { service.Main("tickets", append(shop.Parts, postgres.Backend())...) }
