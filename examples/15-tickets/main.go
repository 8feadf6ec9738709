// SPDX-License-Identifier: Apache-2.0

// Chapter 15: a ticket shop. README.md explains the program and shows how to run it. Start with shop/purchase.go.
package main

import (
	"github.com/banyan-go/banyan/examples/15-tickets/shop"
	"github.com/banyan-go/banyan/service"
)

func main() { service.Main("tickets", shop.Parts...) }
