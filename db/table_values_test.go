// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

type anything = any

type (
	shape     interface{ area() int }
	square    struct{ Side int } // registered without a name
	rectangle struct{ W, H int } // registered as a tuple
	drawing   struct{ Shapes []shape }

	// box puts a value into a field.
	box[T anything] struct{ V T }

	grade     int                 // MarshalTerm only: writes a binary
	euros     int                 // MarshalTerm only: writes cents
	annotated struct{ Count int } // MarshalTerm only: adds a key
	decimal   int                 // both methods: a binary of digits, not negative when read
	errorCode int

	// Price is exported so that a struct can embed it as an exported field.
	Price struct{ cents int }
	offer struct {
		Price
		Note string
	}
	cached struct {
		Price
		note string
	}

	endpoint struct {
		Addr  netip.Addr `etf:",text"`
		Local int        `etf:"-"`
	}
	chain struct{ Next *chain }
)

func (s square) area() int      { return s.Side * s.Side }
func (r rectangle) area() int   { return r.W * r.H }
func (errorCode) Error() string { return "failed" }

func (g grade) MarshalTerm() (anything, error) { return fmt.Sprint("grade ", int(g)), nil }
func (e euros) MarshalTerm() (anything, error) { return int(e) * 100, nil }
func (a annotated) MarshalTerm() (anything, error) {
	return map[etf.Atom]int{"count": a.Count, "twice": 2 * a.Count}, nil
}

func (d decimal) MarshalTerm() (anything, error) { return strconv.Itoa(int(d)), nil }
func (d *decimal) UnmarshalTerm(t, _ anything) error {
	digits, _ := t.([]byte)
	n, err := strconv.ParseUint(string(digits), 10, 31)
	*d = decimal(n)
	return err
}

func (p Price) MarshalTerm() (anything, error)     { return p.cents, nil }
func (p *Price) UnmarshalTerm(t, _ anything) error { return etf.FromTerm(t, &p.cents, nil) }

func init() {
	banyan.RegisterType[square]()
	banyan.RegisterType[rectangle]("rectangle")
	banyan.RegisterType[drawing]()
	banyan.RegisterType[annotated]("#{}")
	banyan.RegisterType[offer]()
	banyan.RegisterType[endpoint]()
	banyan.RegisterType[chain]("#{}")
	banyan.RegisterType[box[grade]]("#{}")
}

// putAndGet writes v to the table of its type and reads it in another transaction.
func putAndGet[V anything](t *testing.T, d *DB, v V) (got V, putErr error) {
	t.Helper()
	tb, err := NewTable[int, V](t.Context(), d, reflect.TypeFor[V]().String())
	if err == nil {
		err = d.Update(t.Context(), func(tx *Tx) error { return tb.Put(tx, 1, v) })
	}
	if err != nil {
		return got, err
	}
	got, _, err = lookupInView(t.Context(), tb, 1)
	if err != nil {
		t.Errorf("%T was written and cannot be read: %.300v", v, err)
	}
	return got, nil
}

func wantRefused[V anything](t *testing.T, d *DB, v V, parts ...string) {
	t.Helper()
	_, err := putAndGet(t, d, v)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("Put of %T: got %.900v, want an error with %q", v, err, part)
		}
	}
}

func wantBack[V anything](t *testing.T, d *DB, v, want V) {
	t.Helper()
	if got, err := putAndGet(t, d, v); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v reads back as %#v, %v; want %#v", v, got, err, want)
	}
}

// openBeforeUpgrade returns a database that writes only what 116a1a9d can read.
func openBeforeUpgrade(t *testing.T) *DB {
	d := openOn(t, vfs.NewMem())
	setVersion(t, d, txn.VersionSplits)
	return d
}

func TestPutRefusesUnreadableTerms(t *testing.T) {
	d := openBeforeUpgrade(t)
	wantRefused(t, d, drawing{[]shape{square{1}, rectangle{1, 2}}}, "drawing.Shapes[1]", "without a name")
	wantRefused[shape](t, d, rectangle{1, 2}, "without a name")
	wantRefused(t, d, box[grade]{1}, ".V", "UnmarshalTerm")
	wantRefused(t, d, []euros{5}, "[]db.euros[]", "no UnmarshalTerm")
	wantRefused(t, d, []decimal{1, -1}, "[1]", "UnmarshalTerm")
	wantRefused(t, d, map[anything]int{"a": 1}, "[key]", "concrete key type")
	wantRefused(t, d, etf.Map{{Key: 1, Value: 1}, {Key: 1, Value: 2}}, "same key twice")
	wantRefused(t, d, map[anything]int{1: 1, int8(1): 2}, "same key twice")
	undefined := etf.Atom("undefined")
	wantRefused(t, d, map[*etf.Atom]int{nil: 1, &undefined: 2}, "[key]", "use an id")
	wantRefused(t, d, errorCode(1), "errorCode", "field of a struct")
	wantRefused(t, d, []banyan.Ref[square]{{}}, "[]", "banyan.Ref cannot be read back")
	wantRefused(t, d, math.NaN(), "no float")
	wantRefused(t, d, time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC), "out of range")
	wantRefused(t, d, big.NewRat(1, 3), "not registered", "banyan db upgrade")

	var deep *chain
	for range 40_000 {
		deep = &chain{deep}
	}
	wantRefused(t, d, deep, "nested")
}

// Until the database is upgraded, a program gets what it got from 116a1a9d.
func TestTermsReadBack(t *testing.T) {
	d := openBeforeUpgrade(t)
	wantBack(t, d, struct{}{}, struct{}{})
	wantBack(t, d, map[string]int{}, nil)
	wantBack(t, d, []int{}, nil)
	wantBack(t, d, []byte{}, nil)
	wantBack(t, d, []*int{nil}, []*int{nil})
	wantBack(t, d, new(false), new(false))
	wantBack(t, d, new(*int), nil)
	wantBack(t, d, new(time.Time), nil)
	wantBack(t, d, &[]int{}, new([]int))
	wantBack(t, d, new(etf.Atom("undefined")), nil)
	noon := time.Date(2026, 1, 2, 12, 0, 0, 5, time.FixedZone("CET", 3600))
	wantBack(t, d, noon, noon.UTC())
	wantBack(t, d,
		[]anything{"a", int32(1), true, nil, []string{"b"}, map[string]int{"c": 1}, &square{2}, rectangle{1, 2}},
		[]anything{[]byte("a"), 1, etf.Atom("true"), etf.Atom("nil"), etf.List{[]byte("b")},
			etf.Map{{Key: []byte("c"), Value: 1}}, square{2}, etf.Tuple{etf.Atom("rectangle"), 1, 2}})
	wantBack(t, d, drawing{[]shape{square{1}, &square{2}, nil}}, drawing{[]shape{square{1}, square{2}, nil}})
	addr := netip.MustParseAddr("192.0.2.1")
	wantBack(t, d, endpoint{addr, 1}, endpoint{Addr: addr})
	wantBack(t, d, offer{Price{5}, "kept"}, offer{Price{5}, "kept"})
	wantRefused(t, d, cached{Price{5}, "lost"}, "field note", "unexported")
	wantBack(t, d, annotated{2}, annotated{2})
	wantBack(t, d, decimal(7), 7)
	wantBack(t, d, banyan.PID{}, banyan.PID{})
	wantBack(t, d, etf.Reference{}, etf.Reference{})
	wantBack(t, d, etf.Port{}, etf.Port{})
	got, err := putAndGet(t, d, []error{errorCode(1)})
	if err != nil || got[0].Error() != "failed" || errors.As(got[0], new(errorCode)) {
		t.Errorf("an error reads back as %v, %v", got, err)
	}

	//lint:ignore U1000 the field is what gets the type refused
	type private struct{ A, b int }
	if err := registerAndOpen[private](t, d); err == nil || !strings.Contains(err.Error(), "unexported field") {
		t.Errorf("got %v, want an error about the unexported field", err)
	}
	type inner struct{ A int }
	type outer struct{ inner }
	banyan.RegisterType[outer]("#{}")
	wantBack(t, d, outer{inner{1}}, outer{inner{1}})
}

// registerAndOpen reports why V cannot be the value type of a table.
func registerAndOpen[V anything](t *testing.T, d *DB) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	banyan.RegisterType[V]()
	_, err = NewTable[int, V](t.Context(), d, reflect.TypeFor[V]().String())
	return err
}

// TestPlainTypesAreNotVerified: Put does no extra work for a type that always reads back.
func TestPlainTypesAreNotVerified(t *testing.T) {
	type order struct {
		At    time.Time
		Owner banyan.PID
		Total *big.Int
		Data  []byte
		Lines map[rectangle][]*chain
		Cache anything `etf:"-"`
	}
	if r := readBackOf(reflect.TypeFor[order]()); r.remedies != nil {
		t.Errorf("Put would decode each value: %q", r.remedies)
	}
}

func TestAddRefusesOtherEncodings(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	decimals, codes := table[int, decimal](t, d, "decimals"), table[int, errorCode](t, d, "codes")
	err := d.Update(t.Context(), func(tx *Tx) error { return Add(tx, decimals, 1, 5) })
	if err == nil || !strings.Contains(err.Error(), "use Get and Put") {
		t.Errorf("Add to a number that is stored as text: %v", err)
	}
	update(t, d, func(tx *Tx) error { return Add(tx, codes, 1, 5) })
	if got, _, err := lookupInView(t.Context(), codes, 1); got != 5 || err != nil {
		t.Errorf("got %d, %v; want 5", got, err)
	}
}

// TestAddToRetypedRow adds to a row that an earlier build stored as a float.
func TestAddToRetypedRow(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	before, other := table[int, float64](t, d, "totals"), partitioned[int, int](t, d, "other")
	update(t, d, func(tx *Tx) error { return before.Put(tx, 1, 1.5) })
	forgetSchemas(t, d, "totals")
	update(t, d, func(tx *Tx) error { return tx.write(txn.Write{Key: before.at(3), Value: must(etf.Marshal(1))}) })
	after, err := NewTable[int, int64](t.Context(), d, "totals", ValueType("float64"))
	if err != nil {
		t.Fatal(err)
	}
	for _, rows := range []int{0, 20} { // in one group, and in several
		err := d.Update(t.Context(), func(tx *Tx) error {
			for key := range rows {
				if err := other.Put(tx, key, 1); err != nil {
					return err
				}
			}
			return Add(tx, after, 1, 5)
		})
		if err == nil || !strings.Contains(err.Error(), "is not an integer") {
			t.Errorf("got %v", err)
		}
	}
	update(t, d, func(tx *Tx) error { return Add(tx, after, 2, 5) })
	if got, _, err := lookupInView(t.Context(), before, 1); got != 1.5 || err != nil || len(rows(t, d, other, Range[int]{}, false)) != 0 {
		t.Errorf("the refused transactions have written: got %v, %v", got, err)
	}
}

func TestKeyOfNamedBytes(t *testing.T) {
	type octet byte
	d := openOn(t, vfs.NewMem())
	tb := table[[2]octet, int](t, d, "t")
	update(t, d, func(tx *Tx) error { return tb.Put(tx, [2]octet{1, 2}, 3) })
	if got := rows(t, d, tb, Range[[2]octet]{}, false); len(got) != 1 || got[0] != "[1 2]=3" {
		t.Errorf("got %q", got)
	}
}

// TestValuesAreNotShared overwrites every slice that it passes to a table or receives from one.
func TestValuesAreNotShared(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	want := bytes.Repeat([]byte("a"), 1<<16)
	check := func(from string, got []byte, err error) {
		t.Helper()
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %.8q, %v", from, got, err)
		}
		clear(got)
	}
	for _, storage := range []Storage{Disk, RAM, DiskRAM} {
		tb := partitioned[int, []byte](t, d, storage.String(), Stored(storage))
		update(t, d, func(tx *Tx) error {
			buf := bytes.Clone(want)
			err := tb.Put(tx, 1, buf)
			clear(buf)
			got, getErr := tb.Get(tx, 1)
			if getErr == nil {
				check("Get before the commit", got, nil)
			}
			return errors.Join(err, getErr)
		})
		for range 3 {
			got, _, err := tb.Dirty(t.Context(), 1)
			check("Dirty from "+storage.String(), got, err)
			update(t, d, func(tx *Tx) error {
				for r, err := range tb.All(tx, Range[int]{}) {
					if err != nil {
						return err
					}
					check("All", r.Value, nil)
				}
				return nil
			})
		}
	}

	maps := partitioned[int, map[string]int](t, d, "maps", Stored(RAM))
	update(t, d, func(tx *Tx) error { return maps.Put(tx, 1, map[string]int{"a": 1}) })
	for range 3 {
		m, _, err := maps.Dirty(t.Context(), 1)
		if err != nil || m["a"] != 1 {
			t.Errorf("Dirty: got %v, %v", m, err)
		}
		clear(m)
	}

	var backup bytes.Buffer
	restored := openOn(t, vfs.NewMem())
	if err := d.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(t.Context(), bytes.NewReader(backup.Bytes())); err != nil {
		t.Fatal(err)
	}
	clear(backup.Bytes())
	got, _, err := partitioned[int, []byte](t, restored, "disk+ram", Stored(DiskRAM)).Dirty(t.Context(), 1)
	check("Dirty after Restore", got, err)
}

type (
	accountV1        struct{ Balance, Limit int }
	accountReordered struct{ Limit, Balance int }
	accountExtended  struct{ Balance, Limit, Points int }
	accountRenamed   struct{ Cents, Limit int }
	accountRetyped   struct{ Balance string }
	accountTagged    struct {
		Cents int `place:"Balance" etf:"balance"`
		Limit int
	}
	turnedRectangle struct{ H, W int }
	longerRectangle struct{ W, H, D int }
)

func init() {
	banyan.RegisterType[accountV1]()
	banyan.RegisterType[accountReordered]("#{}")
	banyan.RegisterType[accountExtended]("#{}")
	banyan.RegisterType[accountRenamed]("#{}")
	banyan.RegisterType[accountRetyped]("#{}")
	banyan.RegisterType[accountTagged]("#{}")
	banyan.RegisterType[turnedRectangle]("rectangle")
	banyan.RegisterType[longerRectangle]("rectangle")
}

// build opens a table as a build would in which the value type has the same name and is defined as V.
func build[V anything](t *testing.T, d *DB, name string) *Table[int, V] {
	t.Helper()
	return partitioned[int, V](t, d, name, ValueType("shop.Value"))
}

func wantRow[V anything](t *testing.T, tb *Table[int, V], want V) {
	t.Helper()
	if got, _, err := lookupInView(t.Context(), tb, 1); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func lookupInView[K, V any](ctx context.Context, table *Table[K, V], k K) (v V, ok bool, err error) {
	err = databaseOf(table.core.db).view(ctx, func(tx *Tx) (err error) {
		v, ok, err = table.Lookup(tx, k)
		return err
	})
	return v, ok, err
}
