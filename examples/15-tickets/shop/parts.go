// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Parts are the parts of the service.
var Parts = []any{
	events, wallets, receipts, payouts, service.HTTP(routes), service.Provide(newHoldTime),
	service.Provide(logOnly[Mailer]("receipt sent")), service.Provide(logOnly[Bank]("payout sent")),
}

var receipts = place.Jobs("receipt", func(ctx context.Context, o Order) error {
	return service.Use[Mailer](ctx)(ctx, place.JobID(ctx), o)
})

var payouts = place.Jobs("payout", func(ctx context.Context, o Order) error {
	return service.Use[Bank](ctx)(ctx, place.JobID(ctx), o)
})

// After a crash, Mailer and Bank may be called again with the same id. Pass it to the provider as an idempotency key.
type (
	Mailer   func(ctx context.Context, id string, o Order) error // sends a receipt
	Bank     func(ctx context.Context, id string, o Order) error // pays o.Cents to the owner of o.Wallet
	HoldTime time.Duration                                       // of a seat that has not been paid
)

// logOnly stands in for a real provider.
func logOnly[F Mailer | Bank](what string) func(context.Context, *service.Service) (F, error) {
	return func(_ context.Context, s *service.Service) (F, error) {
		return func(_ context.Context, id string, o Order) error {
			s.Node.Logger().Info(what, "id", id, "event", o.Event, "order", o.ID, "seat", o.Seat, "wallet", o.Wallet, "cents", o.Cents)
			return nil
		}, nil
	}
}

func newHoldTime(context.Context, *service.Service) (HoldTime, error) {
	text := cmp.Or(os.Getenv("TICKETS_HOLD"), "1m")
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return HoldTime(d), nil
	}
	return 0, fmt.Errorf("invalid TICKETS_HOLD %q: use a positive duration, such as 30s", text)
}
