// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

func init() { banyan.RegisterType[purchase]("#{}") }

type purchase struct {
	Customer string
	Cents    int
	Invoice  string // unique, or empty
}

type customerCents struct {
	Customer string
	Cents    int
}

// shop is a handle of the table of purchases, with or without its indexes.
type shop struct {
	*Table[int, purchase]
	byCustomer *TableIndex[int, purchase, string]
	byAmount   *TableIndex[int, purchase, customerCents]
	byInvoice  *UniqueIndex[int, purchase, string]
}

func openShop(ctx context.Context, d *DB, options ...TableOption) (s shop, err error) {
	s.byCustomer = Index("customer", func(_ int, p purchase) (string, bool) { return p.Customer, true })
	s.byAmount = Index("amount", func(_ int, p purchase) (customerCents, bool) {
		return customerCents{p.Customer, p.Cents}, p.Cents != 0
	})
	s.byInvoice = Unique("invoice", func(_ int, p purchase) (string, bool) { return p.Invoice, p.Invoice != "" })
	options = append([]TableOption{s.byCustomer, s.byAmount, s.byInvoice}, options...)
	s.Table, err = NewTable[int, purchase](ctx, d, "purchases", options...)
	return s, err
}

func mustOpenShop(t *testing.T, d *DB, options ...TableOption) shop {
	t.Helper()
	s, err := openShop(t.Context(), d, options...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func openPurchases(t *testing.T, d *DB, options ...TableOption) *Table[int, purchase] {
	t.Helper()
	table, err := NewTable[int, purchase](t.Context(), d, "purchases", options...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func keysOfRows[K, V any](rows iter.Seq2[Row[K, V], error]) (keys []K, err error) {
	for r, err := range rows {
		if err != nil {
			return nil, err
		}
		keys = append(keys, r.Key)
	}
	return keys, nil
}

func (s shop) of(t *testing.T, customer string) (keys []int) {
	t.Helper()
	err := s.core.db.View(t.Context(), func(tx *Tx) (err error) {
		keys, err = keysOfRows(s.byCustomer.Lookup(tx, customer))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// fillPurchases gives the rows from 0 to n the customer c0, c1 and so on, ten each.
func fillPurchases(t *testing.T, table *Table[int, purchase], n int) {
	t.Helper()
	for first := 0; first < n; first += 1000 {
		update(t, table.core.db, func(tx *Tx) (err error) {
			for id := first; id < min(first+1000, n); id++ {
				err = errors.Join(err, table.Put(tx, id, purchase{fmt.Sprint("c", id/10), id, fmt.Sprint("i", id)}))
			}
			return err
		})
	}
}

// storedIndexRows counts the rows of the indexes with the given ids, by their letters.
func storedIndexRows(t *testing.T, table *untypedTable, indexes []storedIndex) map[string]int {
	t.Helper()
	var counts map[string]int
	err := table.db.View(t.Context(), func(tx *Tx) (err error) {
		counts = map[string]int{}
		for _, s := range indexes {
			ranges := table.ranges(tx.layout())
			for i, r := range ranges {
				from := txn.SameSlot(txn.Prefix(0, s.ID), r.From)
				ranges[i].From, ranges[i].To = from, txn.After(from)
			}
			err = errors.Join(err, tx.rows(ranges, false, func(key, _ []byte) bool {
				counts[string(key[txn.PrefixLen])]++
				return true
			}))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return counts
}

var tableShapes = map[string][]TableOption{
	"one slot": nil, "partitioned": {Partitioned()}, "partitioned in memory": {Partitioned(), Stored(RAM)},
}

func inEachShape(t *testing.T, test func(t *testing.T, d *DB, options []TableOption)) {
	for name, options := range tableShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, openOn(t, vfs.NewMem()), options) })
		})
	}
}

// purchaseModel is what the table should have.
type purchaseModel map[int]purchase

func (m purchaseModel) selectBy(order func(a, b purchase) int, match func(purchase) bool) []int {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(m)), func(id int) bool { return !match(m[id]) })
	slices.SortStableFunc(keys, func(a, b int) int { return order(m[a], m[b]) })
	return keys
}

func compareAmounts(a, b purchase) int {
	return cmp.Or(cmp.Compare(a.Customer, b.Customer), cmp.Compare(a.Cents, b.Cents))
}

func randomPurchase(rng *rand.Rand) purchase {
	p := purchase{Customer: []string{"", "a", "a\x00", "ab", "b", "\xff"}[rng.IntN(6)], Cents: rng.IntN(7) - 3}
	if rng.IntN(2) == 0 {
		p.Invoice = fmt.Sprint(rng.IntN(40))
	}
	return p
}

// check runs one query of each kind.
func (m purchaseModel) check(tx *Tx, s shop, rng *rand.Rand) error {
	var errs []error
	expect := func(query string, rows iter.Seq2[Row[int, purchase], error], keys []int) {
		got, err := keysOfRows(rows)
		if err == nil && !slices.Equal(got, keys) {
			err = fmt.Errorf("%s: got %v, want %v", query, got, keys)
		}
		errs = append(errs, err)
	}
	expectCount := func(keys []int) func(int, error) {
		return func(n int, err error) {
			if err == nil && n != len(keys) {
				err = fmt.Errorf("count of %v: got %d", keys, n)
			}
			errs = append(errs, err)
		}
	}
	unordered := func(a, b purchase) int { return 0 }
	a, b := randomPurchase(rng), randomPurchase(rng)

	keys := m.selectBy(unordered, func(p purchase) bool { return p.Customer == a.Customer })
	expect("lookup", s.byCustomer.Lookup(tx, a.Customer), keys)
	expectCount(keys)(s.byCustomer.Count(tx, a.Customer))

	r := Within(customerCents{a.Customer, a.Cents}, customerCents{b.Customer, b.Cents})
	if rng.IntN(4) == 0 {
		r.From = nil
	}
	if rng.IntN(4) == 0 {
		r.To = nil
	}
	keys = m.selectBy(compareAmounts, func(p purchase) bool {
		below, above := r.From != nil && compareAmounts(p, a) < 0, r.To != nil && compareAmounts(p, b) >= 0
		return p.Cents != 0 && !below && !above
	})
	expect("range", s.byAmount.Range(tx, r), keys)
	expectCount(keys)(s.byAmount.CountRange(tx, r))
	slices.Reverse(keys)
	expect("backward", s.byAmount.Backward(tx, r), keys)

	keys = m.selectBy(unordered, func(p purchase) bool { return p.Invoice != "" && p.Invoice == a.Invoice })
	expect("lookup of a unique value", s.byInvoice.Lookup(tx, a.Invoice), keys)
	switch row, found, err := s.byInvoice.Find(tx, a.Invoice); {
	case len(keys) > 1 && errors.Is(err, ErrExists):
	case err != nil:
		errs = append(errs, err)
	case found != (len(keys) == 1) || found && row != Row[int, purchase]{keys[0], m[keys[0]]}:
		errs = append(errs, fmt.Errorf("find: got %v, want %v", row, keys))
	}
	return errors.Join(errs...)
}

// write changes one row through either handle.
func (m purchaseModel) write(tx *Tx, s shop, other *Table[int, purchase], rng *rand.Rand) error {
	id, p, table := rng.IntN(60), randomPurchase(rng), s.Table
	if rng.IntN(3) == 0 {
		table = other
	}
	if rng.IntN(5) == 0 {
		delete(m, id)
		return table.Delete(tx, id)
	}
	takes := table == s.Table && p.Invoice != "" && p.Invoice != m[id].Invoice
	refused := takes && slices.ContainsFunc(slices.Collect(maps.Values(m)), func(o purchase) bool { return o.Invoice == p.Invoice })
	switch err := table.Put(tx, id, p); {
	case refused && errors.Is(err, ErrExists):
		return nil
	case refused:
		return fmt.Errorf("a second row has got the invoice %s: %w", p.Invoice, err)
	default:
		m[id] = p
		return err
	}
}

// Two builds write a table, and only one has its indexes. The database is upgraded on the way.
func TestIndexesAgreeWithModel(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		setVersion(t, d, txn.VersionSplits)
		other, s := openPurchases(t, d, options...), mustOpenShop(t, d, options...)
		model, undone := purchaseModel{}, errors.New("undone")
		for round := range uint64(150) {
			if round == 30 {
				want(t, d.Upgrade(t.Context()), nil)
			}
			var next purchaseModel
			update(t, d, func(tx *Tx) error {
				rng := rand.New(rand.NewPCG(round, 1))
				next = maps.Clone(model)
				for range 1 + rng.IntN(4) {
					err := d.Update(tx.Context(), func(tx *Tx) error {
						inner := maps.Clone(next)
						return cmp.Or(inner.write(tx, s, other, rng), inner.check(tx, s, rng), undone)
					})
					if err != undone {
						return err
					}
					if err := cmp.Or(next.write(tx, s, other, rng), next.check(tx, s, rng)); err != nil {
						return err
					}
				}
				return nil
			})
			model = next
			if err := d.View(t.Context(), func(tx *Tx) error { return model.check(tx, s, rand.New(rand.NewPCG(round, 2))) }); err != nil {
				t.Fatal(round, err)
			}
			pause(t.Context(), 300 * time.Millisecond)
		}
		stored := s.core.newest.Load().Indexes
		if len(stored) != 3 || slices.ContainsFunc(stored, func(s storedIndex) bool { return s.Complete == 0 }) {
			t.Fatalf("the indexes were not built after the upgrade: %+v", stored)
		}
		update(t, d, func(tx *Tx) (err error) {
			for id := range model {
				err = errors.Join(err, other.Delete(tx, id))
			}
			return err
		})
		want(t, storedIndexRows(t, &s.core, stored), map[string]int{})
	})
}

func TestIndexIsAddedUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		const n = 3000
		old := openPurchases(t, p.dbs[p.names[0]], Partitioned())
		fillPurchases(t, old, n)
		running, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		moved := map[int]bool{}
		writer.Go(func() {
			for rng := rand.New(rand.NewPCG(1, 2)); running.Err() == nil; pause(running, time.Millisecond) {
				id := rng.IntN(n)
				moved[id] = true
				want(t, old.core.db.Update(t.Context(), func(tx *Tx) error { return old.Put(tx, id, purchase{Customer: "moved"}) }), nil)
			}
		})
		shops := make([]shop, 2)
		var builders sync.WaitGroup
		for i := range shops {
			builders.Go(func() {
				var err error
				shops[i], err = openShop(t.Context(), p.dbs[p.names[i+1]], Partitioned())
				want(t, err, nil)
			})
		}
		builders.Wait()
		stop()
		writer.Wait()
		if t.Failed() || len(moved) < 10 {
			t.Fatalf("%d rows were written during the build", len(moved))
		}
		want(t, shops[0].of(t, "moved"), slices.Sorted(maps.Keys(moved)))
		pause(t.Context(), 10 * time.Second)
		want(t, shops[1].of(t, "moved"), slices.Sorted(maps.Keys(moved)))
		entries := n + (n - len(moved) - 1) + (n - len(moved))
		if moved[0] { // the amount of that row was not listed
			entries++
		}
		want(t, storedIndexRows(t, &old.core, shops[0].core.newest.Load().Indexes), map[string]int{"e": entries, "r": entries})
	})
}

func wantError(t *testing.T, err, sentinel error, texts ...string) {
	t.Helper()
	if err == nil || sentinel != nil && !errors.Is(err, sentinel) {
		t.Fatalf("got %v, want %v", err, sentinel)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%q is not in the error: %v", text, err)
		}
	}
}

func TestUniqueIndexIsRefusedForDuplicates(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		table := openPurchases(t, d, options...)
		fillPurchases(t, table, 50)
		update(t, d, func(tx *Tx) error { return table.Put(tx, 77, purchase{Invoice: "i23"}) })
		_, err := openShop(t.Context(), d, options...)
		wantError(t, err, ErrExists, `"invoice"`, "23", "77")
		want(t, len(openPurchases(t, d, options...).core.newest.Load().Indexes), 0)
		update(t, d, func(tx *Tx) error { return table.Delete(tx, 77) })
		want(t, len(mustOpenShop(t, d, options...).of(t, "c2")), 10)
	})
}

func TestIndexFunctionThatFails(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	initial := Index("initial", func(_ int, p purchase) (string, bool) { return p.Customer[:1] + p.Invoice, true })
	table := openPurchases(t, d, initial)
	update(t, d, func(tx *Tx) error {
		want(t, table.Put(tx, 1, purchase{Customer: "ann"}), nil)
		wantError(t, table.Put(tx, 1, purchase{}), nil, `"initial"`, "key 1", "out of range")
		wantError(t, table.Put(tx, 1, purchase{"bob", 0, strings.Repeat("x", 600)}), nil, "limit is 512")
		return nil
	})
	want(t, rows(t, d, table, Range[int]{}, false), "[1={ann 0 }]")
	count := func() (n int, err error) {
		err = d.View(t.Context(), func(tx *Tx) (err error) {
			n, err = initial.Count(tx, "a")
			return err
		})
		return n, err
	}
	other := openPurchases(t, d)
	update(t, d, func(tx *Tx) error { return other.Put(tx, 2, purchase{}) })
	_, err := count()
	wantError(t, err, nil, `"initial"`, "key 2")
	second := Index("second", func(_ int, p purchase) (string, bool) { return p.Customer[1:], true })
	_, err = NewTable[int, purchase](t.Context(), d, "purchases", second)
	wantError(t, err, nil, `"second"`, "key 2")
	update(t, d, func(tx *Tx) error { return table.Put(tx, 2, purchase{Customer: "al"}) })
	n, err := count()
	want(t, []any{n, err}, []any{2, nil})
}

// One row of many reveals the change, in either direction.
func TestChangedIndexFunctionIsRefused(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		open := func(of func(int, purchase) (string, bool)) error {
			_, err := NewTable[int, purchase](t.Context(), d, "purchases", append([]TableOption{Index("customer", of)}, options...)...)
			return err
		}
		first := func(id int, p purchase) (string, bool) { return p.Customer, id != 1500 }
		fillPurchases(t, openPurchases(t, d, options...), 2000)
		want(t, open(first), nil)
		wantError(t, open(func(_ int, p purchase) (string, bool) { return p.Customer, true }), ErrType, "new name", "1500")
		wantError(t, open(func(id int, p purchase) (string, bool) { return p.Customer, id%500 != 0 }), ErrType, "new name")
		want(t, open(func(id int, p purchase) (string, bool) { return strings.Clone(p.Customer), id != 1500 }), nil)
		want(t, open(first), nil)
	})
}

func TestImpureIndexFunctionIsReported(t *testing.T) {
	d, suffix := openOn(t, vfs.NewMem()), ""
	impure := Index("customer", func(_ int, p purchase) (string, bool) { return p.Customer + suffix, true })
	fillPurchases(t, openPurchases(t, d, impure), 5)
	suffix = "!"
	wantError(t, d.View(t.Context(), func(tx *Tx) error {
		_, err := keysOfRows(impure.Lookup(tx, "c0"))
		return err
	}), ErrType, "depend only on the row")
}

func TestInvalidIndexes(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	customer := func(_ int, p purchase) (string, bool) { return p.Customer, true }
	shared := Index("shared", customer)
	wantError(t, d.View(t.Context(), func(tx *Tx) error {
		_, err := shared.Count(tx, "")
		return err
	}), nil, "pass it to db.NewTable")
	openPurchases(t, d, shared)
	for text, options := range map[string][]TableOption{
		"invalid name":        {Index("", customer)},
		"another index":       {Index("a", customer), Unique("a", customer)},
		"cannot be indexed":   {Index("a", func(int, purchase) ([]string, bool) { return nil, false })},
		"its function takes":  {Index("a", func(string, purchase) (int, bool) { return 0, false })},
		"its function is nil": {Index[int, purchase, int]("a", nil)},
		"one for each table":  {shared},
	} {
		_, err := NewTable[int, purchase](t.Context(), d, "other", options...)
		wantError(t, err, nil, text)
	}
}

func TestIndexOfTimesAndCounters(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	due := Index("due", func(_ string, days int) (time.Time, bool) {
		return time.Unix(0, 5).AddDate(0, 0, days).In(time.FixedZone("", -days%24*3600)), true
	})
	table, err := NewTable[string, int](t.Context(), d, "days", due)
	want(t, err, nil)
	update(t, d, func(tx *Tx) error {
		return errors.Join(Add(tx, table, "late", 200_000), Add(tx, table, "early", -1), Add(tx, table, "next", 1), Add(tx, table, "next", 1))
	})
	update(t, d, func(tx *Tx) error {
		keys, err := keysOfRows(due.Range(tx, Range[time.Time]{}))
		want(t, keys, "[early next late]")
		n, _ := due.Count(tx, time.Unix(2*24*3600, 5).UTC())
		want(t, n, 1)
		return err
	})
}

func TestRowsChangeDuringAnIndexQuery(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		s := mustOpenShop(t, d, options...)
		fillPurchases(t, s.Table, 20)
		var seen []int
		update(t, d, func(tx *Tx) error {
			seen = nil
			for r, err := range s.byCustomer.Lookup(tx, "c0") {
				seen = append(seen, r.Key)
				err = errors.Join(err, s.Put(tx, r.Key, purchase{Customer: "done"}), s.Delete(tx, r.Key+1), s.Put(tx, 9, purchase{}))
				if err != nil {
					return err
				}
			}
			return nil
		})
		want(t, seen, []int{0, 2, 4, 6, 8})
		want(t, s.of(t, "done"), []int{0, 2, 4, 6, 8})
	})
}

func TestUndeclaredIndexIsRemoved(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		s := mustOpenShop(t, d, options...)
		fillPurchases(t, s.Table, 30)
		stored, other := s.core.newest.Load().Indexes, openPurchases(t, d, options...)
		// A day of virtual time takes too long, so the pending entries are dated back.
		update(t, d, func(tx *Tx) error {
			err := other.Put(tx, 1, purchase{Customer: "c2"})
			for _, x := range stored {
				err = errors.Join(err, tx.write(txn.Write{Key: other.core.keysOf(&x).pending(other.at(1)), Value: make([]byte, 8)}))
			}
			return err
		})
		want(t, other.core.upkeep.start(&other.core).Wait(t.Context()), nil)
		want(t, storedIndexRows(t, &s.core, stored), map[string]int{})
		want(t, len(s.of(t, "c2")), 11)
		pause(t.Context(), 5 * time.Second)
		want(t, storedIndexRows(t, &s.core, s.core.newest.Load().Indexes)["e"], 3*30-3)
	})
}

func TestManyUnindexedRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		setVersion(t, d, txn.VersionSplits)
		byCustomer := Index("customer", func(_ int, p purchase) (string, bool) { return p.Customer, true })
		s, other := shop{Table: openPurchases(t, d, byCustomer), byCustomer: byCustomer}, openPurchases(t, d)
		fillPurchases(t, other, maxUnindexed+10)
		wantError(t, d.View(t.Context(), func(tx *Tx) error {
			_, err := byCustomer.Count(tx, "c7")
			return err
		}), ErrIndexIncomplete, "banyan db upgrade")
		_, err := openShop(t.Context(), d)
		wantError(t, err, ErrOldBuild, "banyan db upgrade")
		want(t, d.Upgrade(t.Context()), nil)
		want(t, len(s.of(t, "c7")), 10)
		fillPurchases(t, other, maxUnindexed+20) // all are pending
		want(t, len(s.of(t, "c1001")), 10)
	})
}

func TestIndexesFollowTheirTable(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		s := mustOpenShop(t, d, options...)
		fillPurchases(t, s.Table, 30)
		var backup bytes.Buffer
		want(t, d.Backup(t.Context(), &backup), nil)

		stored := s.core.newest.Load().Indexes
		want(t, Convert(t.Context(), d, "purchases", func(r Row[int, purchase]) Row[int, purchase] {
			return Row[int, purchase]{r.Key + 100, r.Value}
		}, append([]TableOption{ValueType("second")}, options...)...), nil)
		want(t, storedIndexRows(t, &s.core, stored), map[string]int{})
		s = mustOpenShop(t, d, append([]TableOption{ValueType("second")}, options...)...)
		want(t, s.of(t, "c1")[0], 110)

		stored = s.core.newest.Load().Indexes
		want(t, d.Drop(t.Context(), "purchases"), nil)
		want(t, storedIndexRows(t, &s.core, stored), map[string]int{})
		wantError(t, d.View(t.Context(), func(tx *Tx) error {
			_, err := s.byCustomer.Count(tx, "c1")
			return err
		}), ErrNoTable)

		want(t, d.Restore(t.Context(), &backup), nil)
		want(t, mustOpenShop(t, d, options...).of(t, "c1")[0], 10)
	})
}

// A group in memory loses its rows and entries, and the others keep theirs.
func TestIndexAfterALossOfRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d := p.dbs[p.names[0]]
		s := mustOpenShop(t, d, Partitioned(), Stored(RAM), Replicas(1))
		pause(t.Context(), time.Minute) // the groups spread over the nodes
		fillPurchases(t, s.Table, 200)
		p.crash(p.names[1])
		p.reboot(p.names[1])
		pause(t.Context(), 30 * time.Second)
		for range 2 { // before and after the rebuild
			model := purchaseModel{}
			want(t, d.View(t.Context(), func(tx *Tx) error {
				for r, err := range s.All(tx, Range[int]{}) {
					if err != nil {
						return err
					}
					model[r.Key] = r.Value
				}
				return nil
			}), nil)
			if len(model) == 0 || len(model) == 200 {
				t.Fatalf("%d rows are left, want some", len(model))
			}
			for c := range 20 {
				name := fmt.Sprint("c", c)
				want(t, s.of(t, name), model.selectBy(compareAmounts, func(p purchase) bool { return p.Customer == name }))
			}
			pause(t.Context(), 10 * time.Second)
			counts := storedIndexRows(t, &s.core, s.core.newest.Load().Indexes[:1])
			want(t, counts, map[string]int{"e": len(model), "r": len(model)})
		}
	})
}

// An index is usually a package variable, which outlives the bubble of a test, and is shared by parallel ones.
func TestIndexIsSharedByBubbles(t *testing.T) {
	byCustomer := Index("customer", func(_ int, p purchase) (string, bool) { return p.Customer, true })
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			s := shop{Table: openPurchases(t, openOn(t, vfs.NewMem()), byCustomer), byCustomer: byCustomer}
			fillPurchases(t, s.Table, 3)
			want(t, s.of(t, "c0"), []int{0, 1, 2})
			want(t, len(*byCustomer.x.tables.Load()), 1) // the closed database is released
		})
	}
}

// A node is cut off for a few seconds while it builds an index.
func TestIndexBuildWaitsForQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.until(20*time.Second, "three voters everywhere", p.settled("3+0", "3+0"))
		d := p.dbs[p.names[0]]
		fillPurchases(t, openPurchases(t, d), 30)
		var outage sync.WaitGroup
		defer outage.Wait()
		cutOff := sync.OnceFunc(func() {
			p.sim.Isolate(p.names[0])
			outage.Go(func() {
				pause(t.Context(), 6*time.Second)
				p.heal()
			})
		})
		byCustomer := Index("customer", func(_ int, p purchase) (string, bool) {
			cutOff()
			return p.Customer, true
		})
		s := shop{Table: openPurchases(t, d, byCustomer), byCustomer: byCustomer}
		want(t, len(s.of(t, "c1")), 10)
	})
}

// The new build also lists rows of a kind that it introduces. The old one writes such a row, and is then rolled
// back to.
func TestFunctionsThatDifferOnNewRows(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		open := func(of func(int, purchase) (string, bool)) shop {
			x := Index("customer", of)
			return shop{Table: openPurchases(t, d, append([]TableOption{x}, options...)...), byCustomer: x}
		}
		withoutRefunds := func(_ int, p purchase) (string, bool) { return p.Customer, p.Cents >= 0 }
		old := open(withoutRefunds)
		fillPurchases(t, old.Table, 2)
		updated := open(func(_ int, p purchase) (string, bool) { return p.Customer, true })
		update(t, d, func(tx *Tx) error { return updated.Put(tx, 7, purchase{Customer: "c0", Cents: -1}) })
		for cents := -2; cents > -4; cents-- {
			update(t, d, func(tx *Tx) error { return old.Put(tx, 7, purchase{Customer: "c0", Cents: cents}) })
			want(t, old.of(t, "c0"), []int{0, 1})
			pause(t.Context(), 3 * time.Second)
			want(t, updated.of(t, "c0"), []int{0, 1, 7})
			pause(t.Context(), 3 * time.Second)
		}
		want(t, open(withoutRefunds).of(t, "c0"), []int{0, 1})
	})
}

func TestUnfinishedBuildAdmitsNoFunction(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	table := openPurchases(t, d)
	fillPurchases(t, table, 20)
	all := Index("customer", func(_ int, p purchase) (string, bool) { return p.Customer, true })
	table.core.indexes = []*index{all.x}
	_, _, err := table.core.storeIndexes(t.Context(), atOpen) // and then its node dies
	want(t, err, nil)
	openPurchases(t, d, Index("customer", func(id int, p purchase) (string, bool) { return p.Customer, id > 5 }))
	_, err = NewTable[int, purchase](t.Context(), d, "purchases", all)
	wantError(t, err, ErrType, "new name")
}

func TestRevisionDoesNotReopenATableThatIsConverted(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	table := openPurchases(t, d)
	fillPurchases(t, table, 1)
	want(t, Convert(t.Context(), d, "purchases", func(r Row[int, purchase]) Row[int, purchase] {
		_, err := openShop(t.Context(), d)
		wantError(t, err, ErrNoTable)
		return r
	}, ValueType("second")), nil)
	wantError(t, d.Update(t.Context(), func(tx *Tx) error { return table.Put(tx, 5, purchase{}) }), ErrNoTable)
}

func TestNewTableLeavesNoRowUnindexed(t *testing.T) {
	inEachShape(t, func(t *testing.T, d *DB, options []TableOption) {
		before := mustOpenShop(t, d, options...).core.newest.Load().Indexes
		fillPurchases(t, openPurchases(t, d, options...), 30)
		s := mustOpenShop(t, d, options...)
		want(t, storedIndexRows(t, &s.core, before), map[string]int{"e": 89, "r": 89})

		update(t, d, (*Tx).flagRecovered) // and then the node that recovers dies
		after := mustOpenShop(t, d, options...).core.newest.Load().Indexes
		want(t, storedIndexRows(t, &s.core, before), map[string]int{})
		want(t, storedIndexRows(t, &s.core, after), map[string]int{"e": 89, "r": 89})
	})
}

func TestIndexOfAFieldThatIsNotStored(t *testing.T) {
	type note struct {
		Text  string
		Lower string `place:"-"`
	}
	d := openOn(t, vfs.NewMem())
	notes, err := NewTable[int, note](t.Context(), d, "notes", Index("lower", func(_ int, n note) (string, bool) { return n.Lower, true }))
	want(t, err, nil)
	wantError(t, d.Update(t.Context(), func(tx *Tx) error { return notes.Put(tx, 1, note{"A", "a"}) }), nil, "stored fields")
}
