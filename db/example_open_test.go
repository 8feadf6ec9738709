// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/banyan-go/banyan/db"
)

// countStart opens the database in dir, and increments a counter in it.
func countStart(ctx context.Context, dir string) (starts int, err error) {
	d, err := db.Open(dir) // creates the database if necessary
	if err != nil {
		return 0, err
	}
	defer d.Close()

	counters, err := db.NewTable[string, int](ctx, d, "counters") // creates the table if necessary
	if err != nil {
		return 0, err
	}
	err = d.Update(ctx, func(tx *db.Tx) error {
		n, err := counters.Get(tx, "starts") // 0 if the row does not exist
		if err != nil {
			return err
		}
		starts = n + 1
		return counters.Put(tx, "starts", starts)
	})
	return starts, err
}

// A database in a directory keeps its tables when it is closed and opened again.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "shop")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	for range 2 {
		starts, err := countStart(context.Background(), dir)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("start", starts)
	}
	// Output:
	// start 1
	// start 2
}
