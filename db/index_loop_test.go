// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A loop that got an earlier state of a row, and wrote it back, would undo its own write.
func TestLoopSeesItsWritesToLaterRows(t *testing.T) {
	type query = iter.Seq2[Row[int, purchase], error]
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		s, other := mustOpenShop(t, d, options...), openPurchases(t, d, options...)
		for name, begin := range map[string]func(*Tx) query{
			"table":  func(tx *Tx) query { return s.All(tx, Within(1, 100)) },
			"lookup": func(tx *Tx) query { return s.byCustomer.Lookup(tx, "c0") },
			"range":  func(tx *Tx) query { return s.byAmount.Range(tx, Range[customerCents]{}) },
		} {
			for _, writer := range []*Table[int, purchase]{s.Table, other} { // the rows of other are pending
				var seen []int
				undo := errors.New("undo")
				err := d.Update(t.Context(), func(tx *Tx) (err error) {
					seen = nil
					for id := 1; id <= 4; id++ {
						err = errors.Join(err, writer.Put(tx, id, purchase{Customer: "c0", Cents: id}))
					}
					for r, failed := range begin(tx) {
						seen, err = append(seen, r.Value.Cents), errors.Join(err, failed)
						if r.Key == 1 {
							err = errors.Join(err, s.Put(tx, 2, purchase{Customer: "c0", Cents: 20}), s.Delete(tx, 3),
								s.Put(tx, 5, purchase{Customer: "c0", Cents: 5}))
						}
					}
					if err != nil {
						return err
					}
					return undo
				})
				want(t, []any{name, seen, errors.Is(err, undo)}, []any{name, []int{1, 20, 4}, true})
			}
		}
	})
}

func TestIndexIsAddedToRowsWithLongKeys(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	tb, err := NewTable[string, int](t.Context(), d, "pages")
	want(t, err, nil)
	update(t, d, func(tx *Tx) (err error) {
		for n := range indexBatch {
			err = errors.Join(err, tb.Put(tx, fmt.Sprint(n, strings.Repeat("k", 5000)), 7))
		}
		return err
	})
	byValue := Index("value", func(_ string, v int) (int, bool) { return v, true })
	if _, err := NewTable[string, int](t.Context(), d, "pages", byValue); err != nil {
		t.Fatal(err)
	}
	var n int
	update(t, d, func(tx *Tx) (err error) {
		n, err = byValue.Count(tx, 7)
		return err
	})
	want(t, n, indexBatch)
}

func TestFirstWriteAfterAnIndexBuildRunsOnce(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		fillPurchases(t, openPurchases(t, d, options...), 20)
		s := mustOpenShop(t, d, options...)
		synctest.Wait() // until all groups have applied the revision
		attempts := 0
		update(t, d, func(tx *Tx) error {
			attempts++
			return s.Put(tx, 1, purchase{Invoice: "new"})
		})
		want(t, attempts, 1)
	})
}
