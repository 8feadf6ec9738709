// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan/db/internal/proof/samples"
)

// legacyAccounts creates a table as 116a1a9d would have. Only row 1 has Points, and it is far from both ends.
func legacyAccounts(t *testing.T, upgrade bool) *DB {
	d := openBeforeUpgrade(t)
	full, short := build[accountExtended](t, d, "maps"), build[accountV1](t, d, "maps")
	update(t, d, func(tx *Tx) (err error) {
		for k := -2 * sampleRows; k < 2*sampleRows; k++ {
			if k != 1 {
				err = errors.Join(err, short.Put(tx, k, accountV1{}))
			}
		}
		return errors.Join(err, full.Put(tx, 1, accountExtended{1, 2, 3}))
	})
	forgetSchemas(t, d, "maps")
	if upgrade {
		want(t, d.Upgrade(t.Context()), nil)
	}
	return d
}

func TestFieldsOfRowsWithoutSchemaAreKept(t *testing.T) {
	for _, upgrade := range []bool{false, true} {
		for _, readFirst := range []bool{false, true} {
			d := legacyAccounts(t, upgrade)
			build[accountV1](t, d, "maps")
			short := build[accountV1](t, d, "maps") // the table has a schema now
			update(t, d, func(tx *Tx) (err error) {
				if readFirst {
					_, err = short.Get(tx, 1)
				}
				return errors.Join(err, short.Put(tx, 1, accountV1{4, 5}))
			})
			databaseOf(d).metUnknown.Clear() // a restart
			putRow(t, build[accountV1](t, d, "maps"), accountV1{6, 7})
			wantRow(t, build[accountExtended](t, d, "maps"), accountExtended{6, 7, 3})
		}
	}
}

func TestFieldsOfRowsWithoutSchemaAreDropped(t *testing.T) {
	for _, upgrade := range []bool{false, true} {
		d := legacyAccounts(t, upgrade)
		short := partitioned[int, accountV1](t, d, "maps", ValueType("shop.Value"), DropFields("Points"))
		wantRow(t, short, accountV1{1, 2})
		putRow(t, short, accountV1{4, 5})
		want(t, short.core.values.metUnknown.Load(), false)
		wantRow(t, build[accountExtended](t, d, "maps"), accountExtended{4, 5, 0})
	}
}

func TestPutOverRowWithoutSchemaDoesNotConflict(t *testing.T) {
	d := legacyAccounts(t, true)
	tb := build[accountExtended](t, d, "maps")
	wantRow(t, tb, accountExtended{1, 2, 3}) // the group has applied the revision after this
	attempts := 0
	update(t, d, func(tx *Tx) error {
		err := tb.Put(tx, 1, accountExtended{4, 5, 6})
		attempts++
		if attempts > 1 {
			return err
		}
		return errors.Join(err, internals{}.Update(t.Context(), d, func(other *Tx) error {
			return tb.Put(other, 1, accountExtended{7, 8, 9})
		}))
	})
	want(t, attempts, 1)
	wantRow(t, tb, accountExtended{4, 5, 6})
}

func TestConvertLosesNoFieldOfRowsWithoutSchema(t *testing.T) {
	toCents := func(r Row[int, accountV1]) Row[int, accountRenamed] {
		return Row[int, accountRenamed]{r.Key, accountRenamed{100 * r.Value.Balance, r.Value.Limit}}
	}
	for _, opened := range []bool{false, true} {
		d := legacyAccounts(t, opened)
		if opened {
			build[accountV1](t, d, "maps")
		}
		options := []TableOption{ValueType("shop.Value v2")}
		wantMisfit(t, Convert(t.Context(), d, "maps", toCents, options...), "key 1", `db.DropFields("points")`)
		wantRow(t, build[accountV1](t, d, "maps"), accountV1{1, 2}) // the table is still in use
		options = append(options, DropFields("Points"))
		want(t, Convert(t.Context(), d, "maps", toCents, options...), nil)
		wantRow(t, partitioned[int, accountRenamed](t, d, "maps", options...), accountRenamed{100, 2})
	}
}

func TestOlderHandleReadsLongerTuple(t *testing.T) {
	d := openBeforeUpgrade(t)
	var older [4]*Table[int, rectangle]
	for i := range older {
		older[i] = build[rectangle](t, d, "tuples")
	}
	putRow(t, build[longerRectangle](t, d, "tuples"), longerRectangle{1, 2, 3})
	short := rectangle{W: 1, H: 2}
	wantRow(t, older[0], short)
	want(t, rows(t, d, older[1], Range[int]{}, false), []string{"1={1 2}"})
	got, _, err := older[2].Dirty(t.Context(), 1)
	want(t, []any{got, err}, []any{short, nil})
	changes, err := older[3].Fetch(t.Context(), []int{1})
	want(t, []any{changes, err}, []any{[]Change[int, rectangle]{{Key: 1, Value: short}}, nil})
}

func TestStoredDefinitionWithOlderRows(t *testing.T) {
	def := definition{ID: 1024, Copies: 3, Key: "int", Value: "main.Order"}
	def.revised = revised{Revision: 1, Schemas: [][]byte{[]byte("{}")}, OlderRows: true}
	back, err := decodeDefinition(samples.Check(t, "definition of a table with older rows", def.encode()))
	want(t, []any{back, err}, []any{def, nil})
}
