// SPDX-License-Identifier: Apache-2.0

// Command depot is a service for the browser tests of the observer. If DEPOT_FILL is set, it creates an entity with a
// reminder, a log whose consumer fails, dead letters of jobs, a run with a child, and a large ets table.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const (
	labels      = 137
	barcodeRows = 150_000
)

type parcel struct{ Address string }

func newParcel(context.Context, *banyan.Self) (*parcel, error) { return &parcel{}, nil }

var (
	scans   = place.Log[string]("scans")
	parcels = place.Entities("parcel", newParcel, place.Shards(4), scans)
	billing = scans.Consume("billing", func(context.Context, []place.Logged[string]) error {
		return errors.New("the ledger is closed")
	})
	printing = place.Jobs("label", func(_ context.Context, n int) error {
		return place.Permanent(fmt.Errorf("no paper for label %d of the parcel", n))
	})
	customs = workflow.Define("customs", func(r *workflow.Run, _ string) (string, error) {
		return workflow.Await[string](r, "cleared", time.Hour)
	})
	shipping = workflow.Define("shipping", func(r *workflow.Run, country string) (string, error) {
		return workflow.Child(r, "clear", customs, country)
	})
)

type accept struct{ Address string }

func (m accept) Call(p *parcel, self *banyan.Self) (bool, error) {
	p.Address = m.Address
	err := errors.Join(scans.Append(self, "<b>accepted</b>"),
		place.Remind(self, "return", time.Now().Add(72*time.Hour), giveBack{"nobody came"}))
	for i := range labels {
		err = errors.Join(err, printing.Add(self, i))
	}
	return true, err
}

type giveBack struct{ Reason string }

func (giveBack) Cast(*parcel, *banyan.Self) error { return nil }

func init() {
	banyan.RegisterCall[accept]("")
	place.RegisterReminder[giveBack]("give back")
}

func createData(ctx context.Context, s *service.Service) error {
	if os.Getenv("DEPOT_FILL") == "" {
		return nil
	}
	barcodes, err := ets.NewSet[int, string](s.Node, "barcodes")
	if err != nil {
		return err
	}
	for i := range barcodeRows {
		if err := barcodes.Insert(i, fmt.Sprintf("code-%d.", i)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := banyan.Call(ctx, parcels.Of("p-1"), accept{"می\u200cخواهم"}); err != nil {
		return err
	}
	return shipping.Start(ctx, "p-1", "NO")
}

func main() {
	service.Main("depot", parcels, billing, printing, shipping, customs, service.Start(createData))
}
