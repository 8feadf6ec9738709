// SPDX-License-Identifier: Apache-2.0

// Chapter 15: a ticket shop.
//
// A purchase takes a seat of an event and debits a wallet, never one without the other, although the two are separate
// entities and any node may crash. docs/money.md explains the program. Start with purchase.go.
//
//	go run ./examples/15-tickets
//
//	curl -X PUT 'http://127.0.0.1:8080/events/gala?seats=100&price=2500'
//	curl -X POST -H 'Idempotency-Key: d1' 'http://127.0.0.1:8080/wallets/ann/deposit?cents=4000'
//	curl -X POST -H 'Idempotency-Key: b1' 'http://127.0.0.1:8080/events/gala/seats/7/buy?wallet=ann'
//	curl http://127.0.0.1:8080/events/gala      # {"sold":{"7":"ann"},"pending":0}
//	curl http://127.0.0.1:8080/wallets/ann      # {"cents":1500}
//
// It takes the flags of any service; chapter 14 shows how to run three nodes. An unpaid hold expires after a minute,
// or after the duration in the environment variable TICKETS_HOLD.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/banyan-go/banyan/service"
)

// parts is shared by main and the tests.
var parts = []any{ //lint:any the arguments of service.Main
	events, wallets, receipts,
	service.Provide(newMailer), service.Provide(newHoldTime), service.HTTP(routes),
}

func main() { service.Main("tickets", parts...) }

// HoldTime is how long a seat is held for a purchase that has not been paid.
type HoldTime time.Duration

func newHoldTime(context.Context, *service.Service) (HoldTime, error) {
	text := os.Getenv("TICKETS_HOLD")
	if text == "" {
		return HoldTime(time.Minute), nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid TICKETS_HOLD %q: use a positive duration, such as 30s", text)
	}
	return HoldTime(d), nil
}
