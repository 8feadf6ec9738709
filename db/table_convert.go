// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/etf"
)

// Convert migrates a table to new key or value types, or to new options, by calling f for each stored row. Use it
// when a type has changed so that [NewTable] fails with [ErrType].
//
// Call Convert before NewTable each time the program starts. It does nothing if the table is already converted,
// which it detects by the name of the value type. If that name stays the same, pass a new one with [ValueType], to
// both Convert and NewTable.
//
//	err := db.Convert(ctx, d, "orders", func(r db.Row[string, orderOfMay]) db.Row[string, Order] {
//		return db.Row[string, Order]{r.Key, Order{Cents: r.Value.Euros * 100}}
//	})
//
// The table is unavailable during the conversion, and the new rows appear atomically. Transactions on handles that
// were opened earlier fail with [ErrNoTable], both during the conversion and after it. If Convert is interrupted,
// the table stays unavailable until Convert is called again. Several nodes may call it concurrently: the last
// caller converts the table, and the others wait for it.
//
// Convert returns ErrNoTable if the table does not exist. It returns ErrType if the stored keys are not of type K, if
// V does not fit the stored values or lacks a field that [DropFields] does not name, or if f returns the same key for
// two rows.
func Convert[K, V, L, W any](ctx context.Context, d *DB, name string, f func(Row[K, V]) Row[L, W], options ...TableOption) error {
	if err := convert(ctx, d, name, f, options); err != nil {
		return fmt.Errorf("db: convert table %q: %w", name, err)
	}
	return nil
}

func convert[K, V, L, W any](ctx context.Context, db *DB, name string, f func(Row[K, V]) Row[L, W], options []TableOption) error {
	d := databaseOf(db)
	to := new(Table[L, W])
	o, err := to.describe(options)
	if err != nil {
		return err
	}
	want := o.def
	from, err := tableAt[K, V](tableRef{})
	if err != nil {
		return err
	}
	dropped := to.core.values.dropped
	to.core.values.dropped = nil // the new table has no past
	if err := to.core.describeValues(ctx, db, &want); err != nil {
		return err
	}
	var old tableRef
	var done bool
	inspect := func(tx *Tx) (err error) {
		old, done, err = tx.inspectSource(name, &from.core, want, dropped)
		old.system = true // it is about to lose its marks, or has lost them
		return err
	}
	if err := d.view(ctx, inspect); done || err != nil {
		return err
	}
	from.core.bind(old)
	if err := from.core.checkSource(ctx, db); err != nil { // the table stays in use
		return err
	}
	for wait := patience; ; wait *= 2 {
		err := d.update(ctx, func(tx *Tx) error {
			if err := inspect(tx); done || err != nil {
				return err
			}
			return tx.unmark(old) // no transaction that uses the table commits any more
		})
		if done || err != nil {
			return err
		}
		unconverted := func(tx *Tx) error { _, err := tx.current(old); return err }
		staged, err := d.stage(ctx, name, want, unconverted)
		if err == nil {
			from.core.bind(old)
			to.core.bind(staged)
			err = convertRows(ctx, d.DB, from, to, f)
		}
		if err == nil {
			err = d.update(ctx, func(tx *Tx) error {
				if err := unconverted(tx); err != nil {
					return err
				}
				return errors.Join(tx.publish(staged, name), tx.empty(old))
			})
		}
		if !errors.Is(err, ErrNoTable) {
			return err
		}
		// Another node has taken over. It may die, so it has only so much time: more with each round.
		for began := time.Now(); time.Since(began) < wait && !errors.Is(d.view(ctx, unconverted), ErrNoTable); {
			if err := d.rest(ctx, tick); err != nil {
				return err
			}
		}
	}
}

// convertRows fills one table with what f makes of the rows of another.
func convertRows[K, V, L, W any](ctx context.Context, d *DB, from *Table[K, V], to *Table[L, W], f func(Row[K, V]) Row[L, W]) error {
	const page = 200
	for next := (Range[K]{}); ; {
		var rows []Row[K, V]
		err := databaseOf(d).view(ctx, func(tx *Tx) error {
			rows = nil
			for r, err := range from.All(tx, next) {
				if err != nil {
					return err
				}
				rows = append(rows, r)
				if len(rows) > page {
					break
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		if values := &from.core.values; values.typ != nil && values.metUnknown.Swap(false) { // written since the check
			if err := from.core.checkSource(ctx, d); err != nil {
				return err
			}
		}
		more := len(rows) > page
		if more {
			next.From = &rows[page].Key
			rows = rows[:page]
		}
		made := make([]Row[L, W], len(rows))
		for i, r := range rows {
			made[i] = f(r)
		}
		err = inHalves(made, func(part []Row[L, W]) error { return createAll(ctx, d, to, part) })
		if err != nil || !more {
			return err
		}
	}
}

// createAll writes rows that must not be there yet.
func createAll[K, V any](ctx context.Context, d *DB, t *Table[K, V], rows []Row[K, V]) error {
	return databaseOf(d).update(ctx, func(tx *Tx) error {
		for _, r := range rows {
			if err := t.Create(tx, r.Key, r.Value); errors.Is(err, ErrExists) {
				return fmt.Errorf("%w: two rows get the key %v", ErrType, r.Key)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// inspectSource reads the definition of a table, and prepares from to read it. done says that it is already as wanted.
func (tx *Tx) inspectSource(name string, from *untypedTable, want definition, dropped []string) (ref tableRef, done bool, err error) {
	b, ok, err := tx.get(definitionKey(name))
	if err == nil && !ok {
		err = ErrNoTable
	}
	if err != nil {
		return ref, false, err
	}
	have, err := decodeDefinition(b)
	if err != nil {
		return ref, false, err
	}
	ref = have.ref(name)
	if have.fits(want) == nil {
		return ref, true, nil
	}
	key := from.key
	if have.Key != key.sig || have.Fields != "" && moved(strings.Trim(have.Fields, "{}"), strings.Trim(key.names, "{}")) {
		return ref, false, fmt.Errorf("%w: its keys are %s %s, and are to be read as %s %s", ErrType, have.Key, have.Fields, key.sig, key.names)
	}
	return ref, false, from.admitSource(have, dropped)
}

// orderOf are the names of a value's fields if its encoded form tells them by their order: if it is a tuple.
func orderOf(t reflect.Type) string {
	const smallTuple, largeTuple = 104, 105
	encoded, _ := etf.Marshal(reflect.Zero(t).Interface()) // a type without a term has no order
	if t.Kind() != reflect.Struct || len(encoded) < 2 || encoded[1] != smallTuple && encoded[1] != largeTuple {
		return ""
	}
	var names []string
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() {
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, " ")
}

// moved reports whether names that are in both lists have another order. One that is in one of them only may have been
// renamed.
func moved(was, now string) bool {
	a, b := strings.Fields(was), strings.Fields(now)
	a = slices.DeleteFunc(a, func(s string) bool { return !slices.Contains(b, s) })
	b = slices.DeleteFunc(b, func(s string) bool { return !slices.Contains(a, s) })
	return !slices.Equal(a, b)
}
