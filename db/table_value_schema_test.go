// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/proof/samples"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
)

func wantEqual[V anything](t *testing.T, d *DB, v V) {
	t.Helper()
	wantBack(t, d, v, v)
}

func TestValuesReadBackEqual(t *testing.T) {
	type unregistered struct {
		Tags  map[string]struct{}
		Extra map[string]anything
	}
	d := openOn(t, vfs.NewMem())
	wantEqual(t, d, struct{}{})
	wantEqual(t, d, unregistered{map[string]struct{}{}, map[string]anything{"city": "Oslo", "n": int32(1), "no": nil}})
	wantEqual(t, d, []int{})
	for _, data := range [][]byte{nil, {}, {131}} {
		wantEqual(t, d, data)
		wantEqual[anything](t, d, data)
	}
	wantEqual[anything](t, d, nil)
	wantEqual(t, d, uint64(math.MaxUint64))
	wantEqual(t, d, "\xff")
	wantEqual(t, d, math.Inf(-1))
	wantEqual(t, d, new(*int))
	wantEqual(t, d, new(time.Time))
	wantEqual(t, d, time.Date(10000, 1, 2, 12, 0, 0, 5, time.FixedZone("CET", 3600)))
	wantEqual(t, d, big.NewRat(1, 3))
	wantEqual(t, d, []anything{"a", true, &square{2}, rectangle{1, 2}, etf.Tuple{etf.Atom("ok"), etf.List{1}}})
	wantEqual(t, d, []anything{etf.Port{Node: "a@b", ID: 1, Creation: 2}})
	wantEqual(t, d, drawing{[]shape{square{1}, &square{2}, rectangle{1, 2}, nil}})
	wantEqual(t, d, offer{Price{5}, "kept"})
	wantEqual(t, d, []euros{5})
	wantEqual(t, d, decimal(7))
	wantEqual(t, d, banyan.PID{Node: "a@b", ID: 1})
	addr := netip.MustParseAddr("192.0.2.1")
	wantBack(t, d, endpoint{addr, 1}, endpoint{Addr: addr})

	type color string
	wantRefused(t, d, box[anything]{color("red")}, "key 1", "field V", "RegisterType")
	wantRefused(t, d, cached{Price{5}, "lost"}, "field note", "unexported")
	wantRefused(t, d, []decimal{1, -1}, "[1]", "MarshalTerm")
	wantRefused(t, d, euros(5), "no UnmarshalTerm")
	wantRefused(t, d, []banyan.Ref[square]{{}}, "banyan.Ref")
	loop := &chain{}
	loop.Next = loop
	wantRefused(t, d, loop, "contains itself")
}

// eachVersion runs a test on a database before and after its upgrade.
func eachVersion(t *testing.T, test func(*testing.T, *DB)) {
	t.Run("terms", func(t *testing.T) { test(t, openBeforeUpgrade(t)) })
	t.Run("upgraded", func(t *testing.T) { test(t, openOn(t, vfs.NewMem())) })
}

func TestValuePastTheLimit(t *testing.T) {
	eachVersion(t, func(t *testing.T, d *DB) {
		_, err := putAndGet(t, d, bill{Note: strings.Repeat("x", maxCommitBytes)})
		if !errors.Is(err, ErrTooLarge) || errors.Is(err, codec.ErrTooLarge) {
			t.Errorf("got %v, want ErrTooLarge", err)
		}
		wantRefused(t, d, bill{Note: strings.Repeat("x", maxCommitBytes)}, "key 1", "4194304", "Note", "several rows")
		wantRefused(t, d, make([]byte, maxCommitBytes), "key 1", "4194304")
		wantEqual(t, d, make([]byte, maxCommitBytes-1024))
	})
}

// forgetSchemas makes a table look as if 116a1a9d had created it.
func forgetSchemas(t *testing.T, d *DB, name string) {
	t.Helper()
	update(t, d, func(tx *Tx) error {
		def, err := tx.definition(name)
		def.Schemas = nil
		return errors.Join(err, tx.write(txn.Write{Key: definitionKey(name), Value: def.encode()}))
	})
}

func putRow[V anything](t *testing.T, tb *Table[int, V], v V) {
	t.Helper()
	update(t, tb.core.db, func(tx *Tx) error { return tb.Put(tx, 1, v) })
}

func storedRow[V anything](t *testing.T, tb *Table[int, V]) (value []byte) {
	t.Helper()
	update(t, tb.core.db, func(tx *Tx) (err error) {
		value, _, err = tx.get(tb.at(1))
		value = bytes.Clone(value)
		return err
	})
	return value
}

func wantMisfit(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !errors.Is(err, ErrType) || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want ErrType with %q", err, part)
		}
	}
}

func openBuild[V anything](t *testing.T, d *DB, name string, options ...TableOption) error {
	_, err := NewTable[int, V](t.Context(), d, name, append(options, ValueType("shop.Value"))...)
	return err
}

func TestChangedFields(t *testing.T) {
	eachVersion(t, func(t *testing.T, d *DB) {
		old := build[accountV1](t, d, "maps")
		putRow(t, old, accountV1{1, 2})
		wantMisfit(t, openBuild[accountRenamed](t, d, "maps"), "rename", `place:"Balance"`, `db.DropFields("Balance")`)
		wantMisfit(t, openBuild[accountRetyped](t, d, "maps"), "Balance was int64 and is now string", "db.Convert")
		wantRow(t, build[accountTagged](t, d, "maps"), accountTagged{1, 2})
		wantRow(t, build[accountReordered](t, d, "maps"), accountReordered{Balance: 1, Limit: 2})
		extended := build[accountExtended](t, d, "maps")
		wantRow(t, extended, accountExtended{1, 2, 0})

		// The older build has not read the row, and was running before the newer one.
		putRow(t, extended, accountExtended{1, 2, 3})
		putRow(t, old, accountV1{4, 5})
		wantRow(t, extended, accountExtended{4, 5, 3})
		putRow(t, build[accountV1](t, d, "maps"), accountV1{6, 7}) // a rollback
		wantRow(t, extended, accountExtended{6, 7, 3})
		if databaseOf(d).version() < txn.VersionTables {
			var read accountExtended
			if err := etf.Unmarshal(storedRow(t, old), &read); err != nil || read != (accountExtended{6, 7, 3}) {
				t.Errorf("116a1a9d reads %+v, %v", read, err)
			}
		}

		putRow(t, partitioned[int, accountV1](t, d, "maps", ValueType("shop.Value"), DropFields("Points")), accountV1{8, 9})
		wantRow(t, extended, accountExtended{8, 9, 0})
		if err := openBuild[accountV1](t, d, "maps", DropFields("Limit")); err == nil || !strings.Contains(err.Error(), "still has") {
			t.Errorf("dropping a field that the type has: %v", err)
		}
	})
}

type (
	partV1 struct{ ID string }
	partV2 struct {
		ID   string
		Note string `etf:"remark"`
	}
	parts[P anything] struct {
		List []P
		Map  map[int]*P
	}
)

func init() {
	banyan.RegisterType[partV1]("#{}")
	banyan.RegisterType[partV2]("#{}")
	banyan.RegisterType[parts[partV1]]("{}")
	banyan.RegisterType[parts[partV2]]("{}")
}

// Unknown fields follow their elements, also across the upgrade.
func TestUnknownFieldsOfElements(t *testing.T) {
	d := openBeforeUpgrade(t)
	older, newer := build[parts[partV1]](t, d, "parts"), build[parts[partV2]](t, d, "parts")
	putRow(t, newer, parts[partV2]{[]partV2{{"a", "first"}, {"b", "second"}}, map[int]*partV2{7: {"c", "third"}}})
	putRow(t, older, parts[partV1]{[]partV1{{"new"}, {"b"}, {"a"}}, map[int]*partV1{7: {"c"}}})
	wantRow(t, newer, parts[partV2]{[]partV2{{"new", ""}, {"b", "second"}, {"a", "first"}}, map[int]*partV2{7: {"c", "third"}}})
	if err := d.Upgrade(t.Context()); err != nil {
		t.Fatal(err)
	}
	putRow(t, older, parts[partV1]{[]partV1{{"c"}, {"a"}}, nil})
	wantRow(t, newer, parts[partV2]{[]partV2{{"c", "third"}, {"a", "first"}}, nil})
	if codec.IsTerm(storedRow(t, older)) {
		t.Error("the row is still a term")
	}
}

// No schema shows the fields of a struct in an any.
func TestUnknownFieldsWithoutSchema(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	tb := build[[]anything](t, d, "anys")
	putRow(t, tb, []anything{square{1}})
	newer := bytes.Replace(storedRow(t, tb), []byte("\xa1\x64Side\x01"), []byte("\xa2\x64Side\x01\x65Color\x07"), 1)
	update(t, d, func(tx *Tx) error { return tx.write(txn.Write{Key: tb.at(1), Value: newer}) })
	other := build[[]anything](t, d, "anys")
	for range 3 { // tb gets the value that this handle has decoded
		wantRow(t, other, []anything{square{1}})
	}
	update(t, d, func(tx *Tx) error {
		v, err := tb.Get(tx, 1)
		return errors.Join(err, tb.Put(tx, 1, append(v, "more")))
	})
	if got := valueText(storedRow(t, tb)); !strings.Contains(got, `{"Side":1,"Color":7}`) {
		t.Errorf("the row is %s", got)
	}
}

func TestPutDoesNotReadWithoutUnknownFields(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	build[accountV1](t, d, "maps")
	tb := build[accountExtended](t, d, "maps")
	update(t, d, func(tx *Tx) error {
		err := tb.Put(tx, 1, accountExtended{})
		for _, p := range tx.parts {
			if _, read := p.reads[string(tb.at(1))]; read {
				t.Error("Put has read the row")
			}
		}
		return err
	})
}

func TestChangedTuples(t *testing.T) {
	d := openBeforeUpgrade(t)
	tuples, nested := build[rectangle](t, d, "tuples"), build[[]rectangle](t, d, "nested")
	putRow(t, tuples, rectangle{W: 1, H: 2})
	putRow(t, nested, []rectangle{{W: 1, H: 2}})
	wantMisfit(t, openBuild[turnedRectangle](t, d, "tuples"), "order")
	wantMisfit(t, openBuild[[]turnedRectangle](t, d, "nested"), "order", "banyan db upgrade")
	longer := build[longerRectangle](t, d, "tuples")
	wantRow(t, longer, longerRectangle{1, 2, 0})
	putRow(t, longer, longerRectangle{1, 2, 3})
	err := d.Update(t.Context(), func(tx *Tx) error { return tuples.Put(tx, 1, rectangle{4, 5}) })
	if err == nil || !strings.Contains(err.Error(), "banyan db upgrade") {
		t.Errorf("a tuple has no place for an unknown field: got %v", err)
	}

	if err := d.Upgrade(t.Context()); err != nil {
		t.Fatal(err)
	}
	putRow(t, tuples, rectangle{4, 5})
	wantRow(t, longer, longerRectangle{4, 5, 3})
	wantRow(t, build[[]turnedRectangle](t, d, "nested"), []turnedRectangle{{W: 1, H: 2}})
}

type (
	accountPlaceTag struct {
		Cents int `place:"Balance"`
		Limit int
	}
	accountExcluded struct {
		Balance int
		Limit   int `place:"-"`
	}
)

func init() {
	banyan.RegisterType[accountPlaceTag]("#{}")
	banyan.RegisterType[accountExcluded]("#{}")
}

func TestTablesWithoutSchemas(t *testing.T) {
	d := openBeforeUpgrade(t)
	putRow(t, build[accountV1](t, d, "maps"), accountV1{1, 2})
	putRow(t, build[accountPlaceTag](t, d, "tagged"), accountPlaceTag{1, 2})
	forgetSchemas(t, d, "maps")
	forgetSchemas(t, d, "tagged")
	wantMisfit(t, openBuild[accountRenamed](t, d, "maps"), "rename", "DropFields")
	wantMisfit(t, openBuild[accountRetyped](t, d, "maps"), "Balance", "db.Convert")
	wantMisfit(t, openBuild[accountExcluded](t, d, "maps"), "field Limit", `etf:"-"`)
	wantMisfit(t, openBuild[accountPlaceTag](t, d, "maps"), "etf tag")
	wantRow(t, build[accountExtended](t, d, "maps"), accountExtended{1, 2, 0})
	wantRow(t, build[accountPlaceTag](t, d, "tagged"), accountPlaceTag{1, 2})

	if err := d.Upgrade(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantRow(t, build[accountPlaceTag](t, d, "maps"), accountPlaceTag{1, 2})
	type unregistered struct{ Balance, Limit int }
	wantRow(t, build[unregistered](t, d, "maps"), unregistered{1, 2})
}

func TestConvertLosesNoField(t *testing.T) {
	eachVersion(t, func(t *testing.T, d *DB) {
		tb := build[accountExtended](t, d, "maps")
		putRow(t, tb, accountExtended{1, 2, 3})
		toCents := func(r Row[int, accountV1]) Row[int, accountRenamed] {
			return Row[int, accountRenamed]{r.Key, accountRenamed{100 * r.Value.Balance, r.Value.Limit}}
		}
		if err := Convert(t.Context(), d, "maps", toCents, ValueType("shop.Value")); err != nil {
			t.Errorf("the name is unchanged, so there is nothing to do: %v", err)
		}
		options := []TableOption{ValueType("shop.Value v2")}
		wantMisfit(t, Convert(t.Context(), d, "maps", toCents, options...), `db.DropFields("Points")`)
		wantRow(t, tb, accountExtended{1, 2, 3})
		options = append(options, DropFields("Points"))
		if err := Convert(t.Context(), d, "maps", toCents, options...); err != nil {
			t.Fatal(err)
		}
		wantRow(t, partitioned[int, accountRenamed](t, d, "maps", options...), accountRenamed{100, 2})
	})
}

func TestSchemasSurviveRestore(t *testing.T) {
	from, to := openOn(t, vfs.NewMem()), openBeforeUpgrade(t)
	build[accountV1](t, from, "maps")
	putRow(t, build[accountExtended](t, from, "maps"), accountExtended{1, 2, 3})
	var backup bytes.Buffer
	if err := errors.Join(from.Backup(t.Context(), &backup), to.Restore(t.Context(), &backup)); err != nil {
		t.Fatal(err)
	}
	wantMisfit(t, openBuild[accountRetyped](t, to, "maps"), "Balance")
	putRow(t, build[accountV1](t, to, "maps"), accountV1{4, 5})
	wantRow(t, build[accountExtended](t, to, "maps"), accountExtended{4, 5, 3})
}

// A node learns of a newer build's field from its own commit, whichever node has opened the table with it.
func TestOlderNodeKeepsField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		older := build[accountV1](t, p.dbs["n3@sim"], "maps")
		putRow(t, older, accountV1{1, 2})
		if codec.IsTerm(storedRow(t, older)) {
			t.Error("a node that has joined a new database writes terms")
		}
		newer := build[accountExtended](t, p.dbs["n2@sim"], "maps")
		putRow(t, newer, accountExtended{1, 2, 3})
		putRow(t, older, accountV1{4, 5})
		wantRow(t, newer, accountExtended{4, 5, 3})
	})
}

func TestStoredValue(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	want := benchOrder{ID: 1, Placed: time.Unix(2, 3).UTC(), Lines: []benchLine{{"a", 4, 5}}, Labels: map[string]string{}}
	tb := build[benchOrder](t, d, "orders")
	putRow(t, tb, want)
	got, err := tb.core.decodeValue(samples.Check(t, "value of version 4", storedRow(t, tb)))
	if err != nil || !reflect.DeepEqual(got, &want) {
		t.Errorf("got %+v, %v", got, err)
	}
	schema := samples.Check(t, "schema of a table", tb.core.newest.Load().Schemas[0])
	if rows, err := tb.core.values.rowsFor([][]byte{schema}); err != nil || rows.Check() != nil || rows.Unknown() != nil {
		t.Errorf("the stored schema does not fit: %v", err)
	}
}
