// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Parts are the parts of the service.
var Parts = []any{
	accounts, revenue, charges, mails, nightly, service.HTTP(routes),
	service.Provide(newTrial), service.Provide(newProvider), service.Provide(newArchive),
}

var (
	byEmail = place.Unique("email", func(a *Account) (string, bool) { return a.Email, a.Email != "" })
	bySlug  = place.Unique("slug", func(a *Account) (string, bool) { return a.Slug, a.Slug != "" })
	history = place.Log[string]("history", place.Keep(400*day))

	byDue = place.IndexBy("due",
		place.Where((*Account).exists),
		place.Asc(func(a *Account) string { return a.Status }),
		place.Desc((*Account).due))

	accounts = place.Entities("account", empty[Account], place.Idle(time.Minute),
		byEmail, bySlug, byDue, history)
	revenue = place.Entities("revenue", empty[Revenue], place.Shards(1))
)

var nightly = place.Cron("export", "0 2 * * *", func(ctx context.Context, at time.Time) error {
	return service.Use[Archive](ctx)(ctx, at.UTC().Format(time.DateOnly)+".jsonl", accounts.Export)
}, place.JobTimeout(time.Hour))

func empty[S any](context.Context, *banyan.Self) (*S, error) { return new(S), nil }

func init() {
	banyan.RegisterCall[SignUp]("%billing_sign_up")
	banyan.RegisterCall[Record]("%billing_record")
	banyan.RegisterCall[Settle]("%billing_settle")
	banyan.RegisterCall[Erase]("%billing_erase")
	banyan.RegisterCast[Charged]("%billing_charged")
	banyan.RegisterCast[Earn]("%billing_earn")
	place.RegisterReminder[EndPeriod]("%billing_end_period")
	place.RegisterReminder[Dun]("%billing_dun")
}
