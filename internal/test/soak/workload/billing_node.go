// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// Each bill reaches the provider in every way that the manual describes:
//
//	reminder ─┬─ job "fee" ─┬─ its reply ── job "receipt"
//	          │             └─ job "bonus"
//	          ├─ post to the ledger ── a reminder ── call to the account ── job "tax"
//	          ├─ log entry "invoice" ── consumer
//	          └─ workflow ── step "ship" ── child ── step "insure"
//
// An account also pays its rent in instalments, which a repeating reminder counts.

var items = []string{"fee", "receipt", "bonus", "tax", "invoice", "ship", "insure", "rent-1", "rent-2", "rent-3"}

const instalments = 3

type (
	account struct{ Billed, Paid, Taxed, Instalments int }
	ledger  struct{ Entries int }

	subscribe struct{ In time.Duration }
	bill      struct{}
	paid      struct{}
	enter     struct{ Account string }
	taxDue    struct{ Account string }
	tax       struct{}
	rent      struct{}

	item struct {
		Account, What string
		At            time.Time // differs after the restore
	}
)

var (
	accounts = place.Entities("account", zero[account], place.Transactional(), place.Shards(6), invoices)
	ledgers  = place.Entities("ledger", zero[ledger], place.Transactional(), place.Shards(1))

	charges = place.Jobs("charge", func(ctx context.Context, i item) error { return charge(ctx, i, place.JobID(ctx)) })
	fees    = place.Jobs("fee", func(ctx context.Context, i item) error {
		if err := charge(ctx, i, place.JobID(ctx)); err != nil {
			return err
		}
		return errors.Join(charges.Enqueue(ctx, item{Account: i.Account, What: "bonus"}), place.Reply(ctx, paid{}))
	})

	invoices = place.Log[item]("invoices")
	sink     = invoices.Consume("warehouse", func(ctx context.Context, batch []place.Logged[item]) error {
		for _, e := range batch {
			if err := charge(ctx, e.Entry, e.ID); err != nil {
				return err
			}
		}
		return nil
	})

	insurance = workflow.Define("insurance", func(r *workflow.Run, key string) (bool, error) {
		return workflow.Step(r, "insure", chargeStep, item{Account: key, What: "insure"})
	})
	shipment = workflow.Define("shipment", func(r *workflow.Run, key string) (bool, error) {
		if _, err := workflow.Step(r, "ship", chargeStep, item{Account: key, What: "ship"}); err != nil {
			return false, err
		}
		return workflow.Child(r, "insurance", insurance, key)
	})
)

func init() {
	banyan.RegisterCall[subscribe]("%subscribe")
	banyan.RegisterCall[tax]("%tax")
	banyan.RegisterCast[paid]("%paid")
	banyan.RegisterCast[enter]("%enter")
	place.RegisterReminder[bill]("%bill")
	place.RegisterReminder[rent]("%rent")
	place.RegisterReminder[taxDue]("%tax_due")
}

func charge(ctx context.Context, i item, key string) error {
	_, err := harness.Request(ctx, http.DefaultClient, "POST", os.Getenv(soak.ProviderVariable)+"/"+i.Account+"/"+i.What+"/"+key)
	return err
}

func chargeStep(ctx context.Context, i item) (bool, error) {
	return true, charge(ctx, i, workflow.StepID(ctx))
}

func (m subscribe) Call(_ *account, self *banyan.Self) (bool, error) {
	return true, errors.Join(place.Remind(self, "bill", time.Now().Add(m.In), bill{}), place.RemindEvery(self, "rent", 4*time.Second, rent{}))
}

func (rent) Cast(a *account, self *banyan.Self) error {
	a.Instalments++
	err := charges.Add(self, item{place.Key(self), fmt.Sprint("rent-", a.Instalments), time.Now()})
	if a.Instalments == instalments {
		return errors.Join(err, place.Cancel(self, "rent"))
	}
	return err
}

func (bill) Cast(a *account, self *banyan.Self) error {
	key := place.Key(self)
	a.Billed++
	return errors.Join(fees.Add(self, item{key, "fee", time.Now()}), place.Post(self, ledgers.Of("main"), enter{key}),
		shipment.Start(self, key, key), invoices.Append(self, item{key, "invoice", time.Now()}))
}

func (paid) Cast(a *account, self *banyan.Self) error {
	a.Paid++
	return charges.Add(self, item{place.Key(self), "receipt", time.Now()})
}

func (m enter) Cast(l *ledger, self *banyan.Self) error {
	l.Entries++
	return place.Remind(self, m.Account, time.Now().Add(100*time.Millisecond), taxDue(m))
}

func (m taxDue) Cast(_ *ledger, self *banyan.Self) error {
	_, err := banyan.Call(self, accounts.Of(m.Account), tax{})
	return err
}

func (tax) Call(a *account, self *banyan.Self) (bool, error) {
	a.Taxed++
	return true, charges.Add(self, item{place.Key(self), "tax", time.Now()})
}

func billingRoutes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{key}/{ms}", service.Handle(func(r *http.Request) (bool, error) {
		ms, _ := strconv.Atoi(r.PathValue("ms"))
		m := subscribe{time.Duration(ms) * time.Millisecond}
		return banyan.Call(r.Context(), accounts.Of(r.PathValue("key")), m, service.Once(r))
	}))
	mux.Handle("GET /accounts/{key}", service.Handle(func(r *http.Request) (*account, error) {
		a, _, err := accounts.Peek(r.Context(), r.PathValue("key"))
		return a, err
	}))
	return mux
}
