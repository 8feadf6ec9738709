// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Mailer sends a receipt. After a crash, it may be called again with the same id.
type Mailer func(ctx context.Context, id string, o Order) error

func newMailer(_ context.Context, s *service.Service) (Mailer, error) {
	return func(_ context.Context, id string, o Order) error {
		s.Node.Logger().Info("receipt sent", "id", id, "user", o.User) // call your mail provider here
		return nil
	}, nil
}

var receipts = place.Jobs("receipt", func(ctx context.Context, o Order) error {
	return service.Use[Mailer](ctx)(ctx, place.JobID(ctx), o)
})
