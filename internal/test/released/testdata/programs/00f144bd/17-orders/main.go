// SPDX-License-Identifier: Apache-2.0

// Chapter 17: an order as a workflow. docs/workflows.md shows how to run it. Start with orders/order.go.
package main

import (
	"github.com/banyan-go/banyan/internal/test/released/testdata/programs/00f144bd/17-orders/orders"
	"github.com/banyan-go/banyan/service"
)

func main() { service.Main("orders", orders.Parts...) }
