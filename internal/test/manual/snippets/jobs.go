// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Invoice struct {
	Tenant string
	Number int
}

type Bank interface {
	Charge(ctx context.Context, key string, inv Invoice) (string, error)
}

var (
	ErrDeclined  = service.Error("card_declined", http.StatusPaymentRequired, "the card was declined")
	ErrThrottled = errors.New("too many requests")
)

type Charged struct {
	Invoice int
	ID      string
}

type Declined struct{ Invoice int }

type Unconfirmed struct {
	Invoice int
	Reason  string
}

func (Charged) Cast(*Event, *banyan.Self) error     { return nil }
func (Declined) Cast(*Event, *banyan.Self) error    { return nil }
func (Unconfirmed) Cast(*Event, *banyan.Self) error { return nil }

var charges = place.Jobs("charge", func(ctx context.Context, inv Invoice) error {
	id, err := service.Use[Bank](ctx).Charge(ctx, place.JobID(ctx), inv)
	switch {
	case errors.Is(err, ErrDeclined): // a definite refusal is a result
		return place.Reply(ctx, Declined{inv.Number})
	case errors.Is(err, ErrThrottled): // a 429
		return place.NotNow(err, time.Minute)
	case err != nil: // such as a 502: the bank may have charged
		return err
	}
	return place.Reply(ctx, Charged{inv.Number, id})
},
	place.OnFailure(func(inv Invoice, err error) Unconfirmed {
		return Unconfirmed{inv.Number, err.Error()}
	}),
	place.RetryFor(72*time.Hour),
	place.Rate(600, time.Minute),
	place.LimitBy(func(inv Invoice) string { return inv.Tenant }, 2))

func RunWithCron(accounts place.Placed, export func(context.Context, time.Time) error) place.Placed {
	service.Main("billing", accounts, place.Cron("export", "0 2 * * *", export))
	return charges
}
