// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"errors"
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

var ErrDeclined = errors.New("declined")

type Charged struct {
	Invoice int
	ID      string
}

type NotCharged struct {
	Invoice int
	Reason  string
}

func (Charged) Cast(*Event, *banyan.Self) error    { return nil }
func (NotCharged) Cast(*Event, *banyan.Self) error { return nil }

var charges = place.Jobs("charge", func(ctx context.Context, inv Invoice) error {
	id, err := service.Use[Bank](ctx).Charge(ctx, place.JobID(ctx), inv)
	if errors.Is(err, ErrDeclined) {
		return place.Permanent(err)
	} else if err != nil {
		return err
	}
	return place.Reply(ctx, Charged{inv.Number, id})
},
	place.OnFailure(func(inv Invoice, err error) NotCharged { return NotCharged{inv.Number, err.Error()} }),
	place.RetryFor(72*time.Hour),
	place.Rate(600, time.Minute),
	place.LimitBy(func(inv Invoice) string { return inv.Tenant }, 2))

func RunWithCron(accounts place.Placed, export func(context.Context, time.Time) error) place.Placed {
	service.Main("billing", accounts, place.Cron("export", "0 2 * * *", export))
	return charges
}
