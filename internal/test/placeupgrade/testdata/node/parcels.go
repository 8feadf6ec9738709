// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// carrierLimit is shared by the job late and the step of shipment.
const carrierLimit = 4

var (
	// Both are set before the node serves requests.
	database *db.DB
	stock    *db.Table[string, Item]

	parcels = place.Entities("parcel", newParcel, place.Transactional(), place.Shards(4), place.Idle(time.Second))
	carrier = place.Shared("carrier", place.Limit(carrierLimit))

	late = place.Jobs("late", func(ctx context.Context, o Order) error {
		if err := carry(o); err != nil {
			return err
		}
		_, err := banyan.Call(ctx, accounts.Of(o.Key), Write{o.ID + ".late"}, place.Once(place.JobID(ctx)))
		return err
	}, place.Deadline(time.Hour), carrier)

	refill = place.Jobs("refill", runRefill)

	shipment = workflow.Define("shipment", func(r *workflow.Run, o Order) (int, error) {
		return workflow.Step(r, "send", send, o, workflow.AsJob(carrier), workflow.Deadline(time.Hour))
	})

	errLater = errors.New("later")
)

func init() {
	banyan.RegisterType[Item]("%item")
	banyan.RegisterCall[Ship]("%ship")
	banyan.RegisterCall[Label]("%label")
	parts = append(parts, parcels, late, refill, shipment, service.Start(openStock))

	readers["stock"] = readStock
	readers["parcel"] = peekParcel
	handlers["POST /stock/{key}/{id}"] = addStock
	handlers["POST /ship/{key}/{id}"] = ship
}

// Order is the argument of the jobs and the workflow.
type Order struct {
	Key, ID string
	Ready   time.Time // until then the carrier makes it wait
	WaitOn  string    // the build on which refill waits
}

func orderOf(r *http.Request) (Order, error) {
	after, err := time.ParseDuration(r.FormValue("after"))
	return Order{r.PathValue("key"), r.PathValue("id"), time.Now().Add(after), r.FormValue("waiton")}, err
}

// carry is the part of an attempt that checks the shared limit.
func carry(o Order) error {
	defer occupy("carrier", carrierLimit)()
	time.Sleep(10 * time.Millisecond) // the work: without it, attempts would hardly overlap
	if wait := time.Until(o.Ready); wait > 0 {
		return place.NotNow(errLater, wait)
	}
	return nil
}

// runRefill posts in each attempt. Only the post of the first may arrive.
func runRefill(ctx context.Context, o Order) error {
	if err := place.Post(ctx, accounts.Of(o.Key), Credit{o.ID + ".posted"}); err != nil {
		return err
	}
	if o.WaitOn == build {
		fmt.Println("event waiting", o.ID)
		return place.NotNow(errLater, time.Second)
	}
	_, err := banyan.Call(ctx, accounts.Of(o.Key), Write{o.ID + ".refilled"}, place.Once(place.JobID(ctx)))
	return err
}

// Item is a row of the stock. Both builds must read what the other has written.
type Item struct {
	IDs    []string
	Counts map[string]int
}

func openStock(ctx context.Context, s *service.Service) (err error) {
	database = s.DB
	stock, err = db.NewTable[string, Item](ctx, s.DB, "stock")
	return err
}

// addStock can be repeated, because its row shows whether the transaction has committed.
func addStock(ctx context.Context, r *http.Request) (any, error) {
	o, err := orderOf(r)
	if err != nil {
		return nil, err
	}
	return 1, database.Update(ctx, func(tx *db.Tx) error {
		if _, found, err := stock.Lookup(tx, o.ID); found || err != nil {
			return err
		}
		if o.WaitOn != "" {
			if err := refill.Enqueue(tx.Context(), o); err != nil {
				return err
			}
		}
		return errors.Join(
			stock.Put(tx, o.ID, Item{IDs: []string{o.ID}, Counts: map[string]int{o.Key: 1}}),
			place.Post(tx.Context(), accounts.Of(o.Key), Credit{o.ID}),
			late.Enqueue(tx.Context(), o))
	})
}

// readStock presents a row as the ledger "stock-ID".
func readStock(ctx context.Context, key string) (ids []string, err error) {
	err = database.View(ctx, func(tx *db.Tx) error {
		item, err := stock.Get(tx, strings.TrimPrefix(key, "stock-"))
		ids = item.IDs
		return err
	})
	return ids, err
}

// Parcel keeps its ledger in a protobuf message.
type Parcel struct{ IDs *structpb.ListValue }

func newParcel(context.Context, *banyan.Self) (*Parcel, error) { return &Parcel{}, nil }

// Label returns the length of the ledger.
type Label struct{ ID string }

func (m Label) Call(p *Parcel, _ *banyan.Self) (int, error) {
	p.IDs = &structpb.ListValue{Values: append(p.IDs.GetValues(), structpb.NewStringValue(m.ID))}
	return len(p.IDs.Values), nil
}

// Ship labels a parcel and starts its shipment.
type Ship struct {
	ID    string
	After time.Duration
}

func (m Ship) Call(p *Parcel, self *banyan.Self) (int, error) {
	if err := shipment.Start(self, m.ID, Order{Key: place.Key(self), ID: m.ID, Ready: time.Now().Add(m.After)}); err != nil {
		return 0, err
	}
	return Label{m.ID}.Call(p, self)
}

func send(ctx context.Context, o Order) (int, error) {
	if err := carry(o); err != nil {
		return 0, err
	}
	return banyan.Call(ctx, parcels.Of(o.Key), Label{o.ID + ".sent"}, place.Once(workflow.StepID(ctx)))
}

func ship(ctx context.Context, r *http.Request) (any, error) {
	after, err := time.ParseDuration(r.FormValue("after"))
	if err != nil {
		return nil, err
	}
	m := Ship{r.PathValue("id"), after}
	return banyan.Call(ctx, parcels.Of(r.PathValue("key")), m, place.Once(m.ID))
}

func peekParcel(ctx context.Context, key string) (ids []string, err error) {
	p, found, err := parcels.Peek(ctx, key)
	if err != nil || !found {
		return nil, err
	}
	for _, id := range p.IDs.GetValues() {
		ids = append(ids, id.GetStringValue())
	}
	return ids, nil
}
