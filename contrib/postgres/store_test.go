// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/place"
)

func TestStore(t *testing.T) {
	s := pgtest.New(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	pool, err := pgxpool.New(ctx, s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	if _, err := New(ctx, pool, `x"; drop`); err == nil {
		t.Error("a bad name")
	}
	if _, err := New(ctx, pool, "carts"); err != nil {
		t.Fatal(err)
	}
	store, err := New(ctx, pool, "carts")
	if err != nil {
		t.Fatal("a table that is there: ", err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	got, err := store.Load(ctx, "cart:ann", 5)
	if got != nil || err != nil {
		t.Fatal(got, err)
	}
	want := place.State{Version: 1, Data: []byte(`{"items":["tea"]}`), Reminders: []place.Reminder{{Name: "pay", At: 7, Message: "pay", Data: []byte{131}}}}
	must(store.Save(ctx, "cart:ann", 5, want))
	got, err = store.Load(ctx, "cart:ann", 6)
	if err != nil || !reflect.DeepEqual(*got, want) {
		t.Errorf("%+v %v", got, err)
	}
	for what, err := range map[string]error{
		"a save of who has lost the place": store.Save(ctx, "cart:ann", 5, want),
		"of who never had it":              store.Save(ctx, "cart:bob", 5, want),
		"a load with a lower token":        func() error { _, err := store.Load(ctx, "cart:ann", 5); return err }(),
	} {
		if !errors.Is(err, place.ErrStale) {
			t.Errorf("%s: %v", what, err)
		}
	}
	var item string
	must(pool.QueryRow(ctx, `SELECT state->'items'->>0 FROM carts WHERE name = 'cart:ann'`).Scan(&item))
	if item != "tea" {
		t.Error(item)
	}

	// The server ends and comes back under saves: each of them is there, and none is an error.
	var work sync.WaitGroup
	for i := range 8 {
		name := fmt.Sprint("cart:", i)
		if _, err := store.Load(ctx, name, 1); err != nil {
			t.Fatal(err)
		}
		work.Go(func() {
			for v := range 300 {
				if err := store.Save(ctx, name, 1, place.State{Version: v, Data: []byte("1")}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 2 {
		s.Crash()
		must(s.Start())
	}
	work.Wait()
	for i := range 8 {
		if got, err := store.Load(ctx, fmt.Sprint("cart:", i), 2); err != nil || got == nil || got.Version != 299 {
			t.Errorf("%+v %v", got, err)
		}
	}
}

func openStore(t *testing.T, url string) *Store {
	pool, err := pgxpool.New(t.Context(), url)
	check(t, err)
	t.Cleanup(pool.Close)
	store, err := New(t.Context(), pool, "carts")
	check(t, err)
	return store
}

func TestLateSaveChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRelay(t, pgtest.New(t).Port)
	store := openStore(t, r.url)
	load := func() *place.State {
		state, err := store.Load(t.Context(), "ann", 1)
		check(t, err)
		return state
	}
	load()
	deliver := r.intercept("ann", "balance 101", false)
	check(t, store.Save(t.Context(), "ann", 1, place.State{Data: []byte("balance 101")}))
	load() // the next activation on this node has the same token
	check(t, store.Save(t.Context(), "ann", 1, place.State{Data: []byte("balance 5100")}))
	check(t, deliver())
	if got := string(load().Data); got != "balance 5100" {
		t.Error(got)
	}
}

func TestStoreOpensTableWithoutSeq(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	query(t, s.Postgres, `CREATE TABLE carts (name text PRIMARY KEY, token bigint NOT NULL, saved boolean NOT NULL DEFAULT false,
		version integer NOT NULL DEFAULT 0, data bytea, state jsonb, reminders jsonb, changed timestamptz NOT NULL DEFAULT now());
		INSERT INTO carts (name, token, saved, version, data, reminders)
			VALUES ('ann', 7, true, 2, 'tea', '[{"Name": "pay", "At": 7, "Message": "pay", "Data": "gw=="}]')`)
	store := openStore(t, s.URL)
	if _, err := store.Load(t.Context(), "ann", 6); !errors.Is(err, place.ErrStale) {
		t.Errorf("a load below the stored token: %v", err)
	}
	want := &place.State{Version: 2, Data: []byte("tea"),
		Reminders: []place.Reminder{{Name: "pay", At: 7, Message: "pay", Data: []byte{131}}}}
	if got, err := store.Load(t.Context(), "ann", 7); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatal(got, err)
	}
	// JSON that Go accepts and PostgreSQL does not.
	for _, data := range []string{`"\ud83d"`, `"\u0000"`, "\"caf\xe9\"", "1e999999", strings.Repeat("[", 9000) + strings.Repeat("]", 9000)} {
		check(t, store.Save(t.Context(), "ann", 7, place.State{Data: []byte(data)}))
		if got, err := store.Load(t.Context(), "ann", 7); err != nil || string(got.Data) != data {
			t.Errorf("%.20q: %v", data, err)
		}
	}
}
