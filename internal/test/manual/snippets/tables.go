// SPDX-License-Identifier: Apache-2.0

//lint:file-ignore U1000 the manual shows them

package snippets

import (
	"context"
	"iter"
	"math"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

type Ticket struct {
	Title, Status string
	Due           time.Time
}

func record(self *banyan.Self, page string) error {
	d, err := db.Of(self)
	if err != nil {
		return err
	}
	visits, err := db.TableOf[string, int](d, "visits")
	if err != nil {
		return err
	}
	return d.Update(self, func(tx *db.Tx) error { return db.Add(tx, visits, page, 1) })
}

type StatusDue struct {
	Status string
	Due    time.Time
}

var byDue = db.Index("due", func(_ int, t Ticket) (StatusDue, bool) { return StatusDue{t.Status, t.Due}, true })

func overdue(tx *db.Tx, now time.Time) (int, error) {
	return byDue.CountRange(tx, db.Within(StatusDue{Status: "open"}, StatusDue{"open", now}))
}

func allOrders(ctx context.Context, d *db.DB, orders *db.Table[int, Order]) (all map[int]Order, err error) {
	err = d.View(ctx, func(tx *db.Tx) error {
		all = map[int]Order{}
		for row, err := range orders.All(tx, db.Range[int]{}) {
			if err != nil {
				return err
			}
			all[row.Key] = row.Value
		}
		return nil
	})
	return all, err
}

type OrderKey struct {
	Customer string
	ID       int
}

var byOwner = db.PartitionBy("customer", func(k OrderKey) []byte { return []byte(k.Customer) })

func ordersOf(tx *db.Tx, orders *db.Table[OrderKey, Order], name string) iter.Seq2[db.Row[OrderKey, Order], error] {
	return orders.All(tx, db.WithinPartition(OrderKey{name, 0}, OrderKey{name, math.MaxInt}))
}

func mirror(ctx context.Context, prices *db.Table[string, int], copied *sync.Map) error {
	return prices.Follow(ctx, func(changes []db.Change[string, int]) error {
		for _, c := range changes {
			if c.Deleted {
				copied.Delete(c.Key)
			} else {
				copied.Store(c.Key, c.Value)
			}
		}
		return nil
	})
}
