// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

// Product is the value of a row.
type Product struct{ Cents, InStock int }

func init() { banyan.RegisterType[Product]("%product") }

var ErrOutOfStock = errors.New("out of stock")

// sell takes one of each item from the stock, or nothing if any item is out of stock.
func sell(ctx context.Context, d *db.DB, products *db.Table[string, Product], items ...string) error {
	return d.Update(ctx, func(tx *db.Tx) error {
		for _, item := range items {
			p, err := products.Get(tx, item)
			if err != nil {
				return err
			}
			if p.InStock == 0 {
				return fmt.Errorf("%s: %w", item, ErrOutOfStock) // discards the earlier writes
			}
			p.InStock--
			if err := products.Put(tx, item, p); err != nil {
				return err
			}
		}
		// The function runs again after a conflict, so side effects belong in OnCommit.
		tx.OnCommit(func() { fmt.Println("sold", items) })
		return nil
	})
}

// A transaction commits all of its writes or none of them.
func ExampleDB_Update() {
	ctx := context.Background()
	d, err := db.Open("") // in memory
	if err != nil {
		log.Fatal(err)
	}
	defer d.Close()
	products, err := db.NewTable[string, Product](ctx, d, "products")
	if err != nil {
		log.Fatal(err)
	}
	err = d.Update(ctx, func(tx *db.Tx) error {
		return errors.Join(
			products.Create(tx, "tea", Product{Cents: 250, InStock: 5}),
			products.Create(tx, "cup", Product{Cents: 900, InStock: 1}),
		)
	})
	if err != nil {
		log.Fatal(err)
	}

	for range 2 {
		if err := sell(ctx, d, products, "tea", "cup"); err != nil {
			fmt.Println(err)
		}
	}

	var tea Product
	err = d.View(ctx, func(tx *db.Tx) (err error) {
		tea, err = products.Get(tx, "tea")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("tea in stock:", tea.InStock)
	// Output:
	// sold [tea cup]
	// cup: out of stock
	// tea in stock: 4
}
