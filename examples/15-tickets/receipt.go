// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var receipts = place.Jobs("receipt", func(ctx context.Context, o Order) error {
	return service.Use[Mailer](ctx).Send(ctx, place.JobID(ctx), o)
})

// Mailer sends receipts. After a crash, Send may be called again for the same order, with the same id. Pass the id to
// the mail provider as its idempotency key.
type Mailer interface {
	Send(ctx context.Context, id string, o Order) error
}

func newMailer(_ context.Context, s *service.Service) (Mailer, error) {
	return logMailer{s.Node.Logger()}, nil
}

// logMailer writes receipts to the log.
type logMailer struct{ log *slog.Logger }

func (m logMailer) Send(ctx context.Context, id string, o Order) error {
	m.log.InfoContext(ctx, "receipt sent",
		"id", id, "event", o.Event, "order", o.ID, "seat", o.Seat, "wallet", o.Wallet, "cents", o.Cents)
	return nil
}
