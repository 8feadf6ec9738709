// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
)

func testNestedUpdates(t *testing.T, c *Cluster) {
	d, ctx := c.Nodes[0].DB, c.On(0)
	accounts := openOnAll[string, int](t, c, "nested", db.Partitioned())[0]
	errDeclined := errors.New("declined")
	commits := 0
	add := func(ctx context.Context, who string, n int, result error) error {
		return d.Update(ctx, func(tx *db.Tx) error {
			tx.OnCommit(func() { commits++ })
			return cmp.Or(db.Add(tx, accounts, who, n), result)
		})
	}
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	// An attempt may read a replica that does not have the new table yet. It is then repeated, but expect would fail.
	Check(t, d.Update(ctx, func(tx *db.Tx) error {
		_, ofAnn := accounts.Get(tx, "ann")
		_, ofBob := accounts.Get(tx, "bob")
		return errors.Join(ofAnn, ofBob)
	}))
	attempts := 0
	Check(t, d.Update(ctx, func(tx *db.Tx) error {
		expect("a nested read", d.View(tx.Context(), func(inner *db.Tx) error {
			_, err := accounts.Get(inner, "ann")
			return cmp.Or(err, accounts.Put(inner, "ann", 0))
		}), db.ErrReadOnly)
		attempts++
		if attempts == 1 {
			other := make(chan error)
			go func() { other <- add(ctx, "ann", 1000, nil) }()
			expect("a conflicting write", <-other, nil)
		}
		expect("a nested write", add(tx.Context(), "ann", -4, nil), nil)
		expect("a nested write with the outer context", add(ctx, "ann", -6, nil), nil)
		expect("a failure around a success", d.Update(tx.Context(), func(inner *db.Tx) error {
			return errors.Join(add(inner.Context(), "ann", -100, nil), add(inner.Context(), "bob", 5, errDeclined))
		}), errDeclined)
		expect("another database", c.Nodes[1].DB.Update(tx.Context(), nil), errors.ErrUnsupported)
		result := make(chan error)
		go func() { result <- add(tx.Context(), "bob", 5, nil) }()
		expect("another goroutine", <-result, errors.ErrUnsupported)
		tx.OnCommit(func() { expect("after the commit", add(tx.Context(), "bob", 1, nil), nil) })
		return nil
	}))
	expect("an outer failure", d.Update(ctx, func(tx *db.Tx) error { return cmp.Or(add(tx.Context(), "ann", -7, nil), errDeclined) }), errDeclined)
	Check(t, d.View(ctx, func(tx *db.Tx) error {
		expect("in a view", add(tx.Context(), "bob", 5, nil), db.ErrReadOnly)
		ann, err := accounts.Get(tx, "ann")
		bob, failed := accounts.Get(tx, "bob")
		return errors.Join(err, failed, equal("ann", ann, 990), equal("bob", bob, 1), equal("callbacks", commits, 4),
			equal("retried", attempts > 1, true))
	}))
}

func testDroppedTable(t *testing.T, c *Cluster) {
	d, ctx := c.Nodes[0].DB, c.On(0)
	for _, storage := range []db.Storage{db.Disk, db.DiskRAM} {
		table := openOnAll[int, int](t, c, "dropped", db.Stored(storage), db.Partitioned())[0]
		Check(t, d.Update(ctx, func(tx *db.Tx) error { return table.Put(tx, 1, 1) }))
		reads := func() (errs []error) {
			for key := range 2 {
				_, _, dirty := table.Dirty(ctx, key)
				_, _, bounded := table.Dirty(ctx, key, db.MaxLag(time.Second))
				scan := func(tx *db.Tx) error {
					_, err := keysOf(table.All(tx, db.Within(key, 1)))
					return err
				}
				errs = append(errs, dirty, bounded, d.View(ctx, scan), d.Update(ctx, scan))
			}
			return errs
		}
		Check(t, errors.Join(reads()...))
		Check(t, c.Nodes[1].DB.Drop(c.On(1), "dropped"))
		Eventually(t, func() error {
			if errs := reads(); slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, db.ErrNoTable) }) {
				return fmt.Errorf("%v: the reads return %v", storage, errs)
			}
			return nil
		})
	}
}
