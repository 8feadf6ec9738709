// SPDX-License-Identifier: Apache-2.0

package db_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/banyan-go/banyan/db"
)

// backUpToFile writes a backup to a temporary file and renames it, so a failure leaves the last backup intact.
func backUpToFile(ctx context.Context, d *db.DB, name string) error {
	f, err := os.CreateTemp(filepath.Dir(name), "backup-*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(d.Backup(ctx, f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}

func restoreFromFile(ctx context.Context, d *db.DB, name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return d.Restore(ctx, f)
}

// This example backs up a running database to a file, and restores that into a new database.
func ExampleDB_Backup() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "backups")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "shop.backup")

	original, err := db.Open("") // in memory
	if err != nil {
		log.Fatal(err)
	}
	defer original.Close()
	prices, err := db.NewTable[string, int](ctx, original, "prices")
	if err != nil {
		log.Fatal(err)
	}
	err = original.Update(ctx, func(tx *db.Tx) error { return prices.Put(tx, "tea", 250) })
	if err != nil {
		log.Fatal(err)
	}
	if err := backUpToFile(ctx, original, file); err != nil {
		log.Fatal(err)
	}

	restored, err := db.Open("")
	if err != nil {
		log.Fatal(err)
	}
	defer restored.Close()
	// Restore before NewTable: it fails with db.ErrExists if a table of the backup already exists.
	if err := restoreFromFile(ctx, restored, file); err != nil {
		log.Fatal(err)
	}
	prices, err = db.NewTable[string, int](ctx, restored, "prices")
	if err != nil {
		log.Fatal(err)
	}
	var cents int
	err = restored.View(ctx, func(tx *db.Tx) (err error) {
		cents, err = prices.Get(tx, "tea")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("tea costs", cents)
	// Output: tea costs 250
}
