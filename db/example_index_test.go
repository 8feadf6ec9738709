// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/banyan-go/banyan/db"
)

// Order is the value of a row. Its invoice is empty until it has shipped.
type Order struct {
	Customer, Invoice string
	Cents             int
}

var (
	byCustomer = db.Index("customer", func(_ int, o Order) (string, bool) { return o.Customer, true })
	byInvoice  = db.Unique("invoice", func(_ int, o Order) (string, bool) { return o.Invoice, o.Invoice != "" })
)

func ExampleIndex() {
	ctx := context.Background()
	d, err := db.Open("") // in memory
	if err != nil {
		log.Fatal(err)
	}
	defer d.Close()
	orders, err := db.NewTable[int, Order](ctx, d, "orders", byCustomer, byInvoice)
	if err != nil {
		log.Fatal(err)
	}

	for id, o := range []Order{{"ann", "A-1", 300}, {"bob", "", 50}, {"ann", "", 120}, {"cy", "A-1", 10}} {
		err := d.Update(ctx, func(tx *db.Tx) error { return orders.Put(tx, id, o) })
		if errors.Is(err, db.ErrExists) {
			fmt.Println("invoice", o.Invoice, "is taken")
		}
	}

	var total int
	err = d.View(ctx, func(tx *db.Tx) error {
		total = 0
		for row, err := range byCustomer.Lookup(tx, "ann") {
			if err != nil {
				return err
			}
			total += row.Value.Cents
		}
		return nil
	})
	fmt.Println(total, err)
	// Output:
	// invoice A-1 is taken
	// 420 <nil>
}
