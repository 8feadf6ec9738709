// SPDX-License-Identifier: Apache-2.0

// These tests check that the data of every release opens with the current library. testdata contains:
//
//	stores.tgz    a single-process database, a three-node database, and two ets files
//	NAME/         for each of archive.Services, its stores and the program that wrote them and checks them
//
// The directory main tests a service whose states are Erlang terms in the table banyan_place. contrib/postgres tests
// the PostgreSQL dumps.
//
// Never change an archive to make a test pass: users have the same data. Change a program only by the upgrade steps of
// the changelog.
//
//	BANYAN_TESTS=all go test ./internal/test/released/...
//
// The tests are of package main, because a table knows the types it was made with by name, and a program's are
// main.Order and main.Place.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
)

// Order and Place are the types that the stores were written with.
type Order struct {
	Item  string
	Count int
	Price float64
	At    time.Time
	Tags  []string
}

type Place struct {
	City string
	No   int
}

func init() {
	banyan.RegisterType[Order]("order")
	banyan.RegisterType[Place]("")
}

func order(i int) Order {
	return Order{fmt.Sprint("item ", i), i, float64(i) / 4, time.Date(2026, 11, 1+i%28, 12, 0, 0, 0, time.UTC), []string{"a", fmt.Sprint(i)}}
}

func TestStoreOfOneProcess(t *testing.T) {
	t.Parallel()
	d, err := db.Open(filepath.Join(archive.Unpack(t, "testdata/stores.tgz", "single"), "single"))
	if err != nil {
		t.Fatal(err)
	}
	checkRows(t, d)
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

func TestStoreOfThreeNodes(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	dir, port := archive.Unpack(t, "testdata/stores.tgz", "a", "b", "c"), erltest.FreePort(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	names := []banyan.Atom{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}
	meet := t.TempDir()
	var nodes []*banyan.Node
	for _, name := range names {
		n, err := banyan.Start(string(name), banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(dist.New(dist.Config{
			Cookie: "compat", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: port, Listen: "127.0.0.1"}})))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Stop(context.Background()) })
		cfg := cluster.Config{Discovery: []cluster.Discovery{discover.Dir(meet)}, JoinTime: time.Second}
		if _, err := cluster.Start(ctx, n, cfg); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	dbs, errs := make([]*db.DB, len(names)), make(chan error, len(names))
	for i, n := range nodes {
		go func() {
			var err error
			dbs[i], err = db.Start(ctx, n, db.Options{Dir: filepath.Join(dir, string(names[i][:1])), Expect: names})
			errs <- err
		}()
	}
	for range nodes {
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
	}
	checkRows(t, dbs[2])
	strict, err := db.StartNames(dbs[0], nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	p, err := banyan.Go(nodes[0], func(self *banyan.Self) error { <-self.Done(); return nil })
	if err != nil {
		t.Fatal(err)
	}
	if token, err := strict.Register(ctx, "boss", p); err != nil || token.Value() == 0 {
		t.Errorf("a name gets the token %v, %v", token, err)
	}
	strict.Close()
	for _, d := range dbs {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestFilesOfTables(t *testing.T) {
	t.Parallel()
	dir := archive.Unpack(t, "testdata/stores.tgz", "numbers.ets", "words.ets")
	n, err := banyan.Start("x@127.0.0.1", banyan.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(context.Background())
	numbers, err := ets.NewSet[string, int](n, "numbers")
	if err != nil {
		t.Fatal(err)
	}
	words, err := ets.NewBag[int, string](n, "words")
	if err != nil {
		t.Fatal(err)
	}
	if rows, err := numbers.Load(filepath.Join(dir, "numbers.ets")); err != nil || rows != 500 {
		t.Errorf("numbers: %d rows, %v", rows, err)
	}
	if rows, err := words.Load(filepath.Join(dir, "words.ets")); err != nil || rows != 500 {
		t.Errorf("words: %d rows, %v", rows, err)
	}
	for i := range 500 {
		if v, ok := numbers.Lookup(fmt.Sprint(i)); !ok || v != i {
			t.Errorf("%d is %d, %v", i, v, ok)
		}
	}
	for key := range 50 {
		var want []string
		for i := key; i < 500; i += 50 {
			want = append(want, fmt.Sprint("w", i))
		}
		if got := words.Lookup(key); !reflect.DeepEqual(got, want) {
			t.Errorf("%d has the words %v, want %v", key, got, want)
		}
	}
}

// checkRows reads every row of a database from the archive, and writes some.
func checkRows(t *testing.T, d *db.DB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	orders, err1 := db.NewTable[int, Order](ctx, d, "orders", db.Partitioned())
	places, err2 := db.NewTable[Place, string](ctx, d, "places")
	counts, err3 := db.NewTable[string, int64](ctx, d, "counts", db.Stored(db.DiskRAM))
	_, err4 := db.NewTable[string, string](ctx, d, "sessions", db.Stored(db.RAM))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	err := d.View(ctx, func(tx *db.Tx) error {
		var keys int
		for row, err := range orders.All(tx, db.Range[int]{}) {
			if err != nil {
				return err
			}
			if keys == 7 { // it was deleted
				keys++
			}
			want := order(keys)
			if row.Key != keys || !row.Value.At.Equal(want.At) {
				return fmt.Errorf("order %d is %d: %v", keys, row.Key, row.Value)
			}
			row.Value.At = want.At
			if !reflect.DeepEqual(row.Value, want) {
				return fmt.Errorf("order %d is %v, want %v", keys, row.Value, want)
			}
			keys++
		}
		numbers := 0
		for row, err := range places.All(tx, db.Range[Place]{}) {
			if err != nil {
				return err
			}
			if row.Key != (Place{"Bern", numbers}) || row.Value != fmt.Sprint(numbers) {
				return fmt.Errorf("place %d is %v", numbers, row)
			}
			numbers++
		}
		count, err := counts.Get(tx, "all")
		if err == nil && (keys != 300 || numbers != 300 || count != 600) {
			err = fmt.Errorf("orders up to %d, %d places, count %d", keys, numbers, count)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if err := d.Update(ctx, func(tx *db.Tx) error {
		return errors.Join(orders.Put(tx, 1000, order(1)), db.Add(tx, counts, "all", 1))
	}); err != nil {
		t.Error(err)
	}
}
