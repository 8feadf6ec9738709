// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var receipts = place.Jobs("receipt", func(ctx context.Context, o Order) error {
	return service.Use[Mailer](ctx)(ctx, place.JobID(ctx), o)
})

var payouts = place.Jobs("payout", func(ctx context.Context, p Payout) error {
	return service.Use[Bank](ctx)(ctx, place.JobID(ctx), p)
})

// Payout is money that belongs to the owner of an erased wallet.
type Payout struct {
	Wallet string
	Cents  int64
}

// After a crash, these may be called again with the same id. Pass it to the provider as an idempotency key.
type (
	Mailer func(ctx context.Context, id string, o Order) error
	Bank   func(ctx context.Context, id string, p Payout) error
)

func logMailer(_ context.Context, s *service.Service) (Mailer, error) {
	return func(ctx context.Context, id string, o Order) error {
		s.Node.Logger().InfoContext(ctx, "receipt sent",
			"id", id, "event", o.Event, "order", o.ID, "seat", o.Seat, "wallet", o.Wallet, "cents", o.Cents)
		return nil
	}, nil
}

func logBank(_ context.Context, s *service.Service) (Bank, error) {
	return func(ctx context.Context, id string, p Payout) error {
		s.Node.Logger().InfoContext(ctx, "payout sent", "id", id, "wallet", p.Wallet, "cents", p.Cents)
		return nil
	}, nil
}
