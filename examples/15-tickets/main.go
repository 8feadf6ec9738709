// SPDX-License-Identifier: Apache-2.0

// Chapter 15: a ticket shop.
//
// A purchase takes a seat of an event and debits a wallet, never one without the other, although the two are separate
// entities and any node may crash. docs/money.md explains the program and shows how to call it. Start with purchase.go.
//
//	go run ./examples/15-tickets
//
// It takes the flags of any service; chapter 14 shows how to run three nodes.
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/banyan-go/banyan/service"
)

// parts is shared by main and the tests.
var parts = []any{ //lint:any the arguments of service.Main
	events, wallets, receipts, payouts,
	service.Provide(logMailer), service.Provide(logBank), service.Provide(newHoldTime), service.HTTP(routes),
}

func main() { service.Main("tickets", parts...) }

// HoldTime is how long a seat is held for a purchase that has not been paid.
type HoldTime time.Duration

func newHoldTime(context.Context, *service.Service) (HoldTime, error) {
	text := cmp.Or(os.Getenv("TICKETS_HOLD"), "1m")
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid TICKETS_HOLD %q: use a positive duration, such as 30s", text)
	}
	return HoldTime(d), nil
}
