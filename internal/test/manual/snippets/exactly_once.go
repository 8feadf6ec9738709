// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func CallOnce(ctx context.Context, key string) (int64, error) {
	left, err := banyan.Call(ctx, wallets.Of("ann"), Charge{250}, place.Once(key))
	return left, err
}

type Event struct{}

var events *place.Kind[*Event]

type Paid struct{ Seat int }

func (Paid) Cast(*Event, *banyan.Self) error { return nil }

type Purchase struct {
	Event, Order string
	Seat         int
}

func Post(self *banyan.Self, m Purchase) error {
	return place.Post(self, events.Of(m.Event), Paid{m.Seat}) // commits with the turn
}

type Receipt struct{ Order string }

type Mailer interface {
	Send(ctx context.Context, id string, r Receipt) error
}

func AddJob(self *banyan.Self, m Purchase) error {
	var receipts = place.Jobs("receipt", func(ctx context.Context, r Receipt) error {
		return service.Use[Mailer](ctx).Send(ctx, place.JobID(ctx), r)
	}, place.Concurrency(4), place.JobTimeout(10*time.Second))

	err := receipts.Add(self, Receipt{m.Order}) // commits with the turn
	return err
}

type Refund struct {
	User, Order string
	Cents       int64
}

type Credit struct{ Cents int64 }

func (Credit) Call(*Wallet, *banyan.Self) (int64, error) { return 0, nil }

var refunds = place.Jobs("refund", func(ctx context.Context, r Refund) error {
	if _, err := banyan.Call(ctx, wallets.Of(r.User), Credit{r.Cents}); err != nil {
		return err
	}
	return service.Use[Mailer](ctx).Send(ctx, place.JobID(ctx), Receipt{r.Order})
})

func AddRefund(self *banyan.Self, r Refund) error { return refunds.Add(self, r) }
