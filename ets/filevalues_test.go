// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

type anything = any

type (
	box[T anything] struct{ V T }

	audited struct{ By string }
	invoice struct {
		audited
		Cents int
	}
	stamped struct { // has the marshalers of time.Time, which would omit Note
		time.Time
		Note string
	}
	ownStamp struct { // has its own methods, which omit Note
		time.Time
		Note string
	}
	tenantKey struct{ ID, tenant int }

	writeOnly struct{ n int }
	quantity  struct{ n int8 }
	labelled  struct{ Paid *bool }

	shape  interface{ area() int }
	circle struct{ R int }
)

func (s ownStamp) GobEncode() ([]byte, error)    { return s.Time.GobEncode() }
func (s *ownStamp) GobDecode(b []byte) error     { return s.Time.GobDecode(b) }
func (writeOnly) MarshalBinary() ([]byte, error) { return []byte{1}, nil }
func (labelled) MarshalText() ([]byte, error)    { return []byte("label"), nil }
func (c *circle) area() int                      { return 3 * c.R * c.R }
func (n quantity) GobEncode() ([]byte, error)    { return []byte{byte(n.n)}, nil }

func (n *quantity) GobDecode(b []byte) error {
	n.n = int8(b[0])
	if n.n < 0 {
		return errors.New("negative")
	}
	return nil
}

func init() {
	banyan.RegisterType[circle]("ets_test_circle")
	banyan.RegisterType[invoice]("ets_test_invoice")
	banyan.RegisterType[borrowed]("ets_test_borrowed")
}

// saveRow writes a file of one row. It uses no table, because each pair of types takes a second to compile.
func saveRow[K comparable, V anything](path string, k K, v V) error {
	i := &info{kind: kindSet, types: typesOf[K, V]()}
	return save(path, i, func(a, b K) bool { return a == b }, isolation[V]{}, func(w *rowWriter[K, V]) error {
		return w.write(k, v, expiry{}, "")
	})
}

func loadRow[K comparable, V anything](path string) (v V, err error) {
	err = load(path, &info{kind: kindSet, types: typesOf[K, V]()}, func(r *fileRow[K, V]) error {
		v = r.value
		return nil
	})
	return v, err
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want an error with %q", err, part)
		}
	}
}

func wantSaveRefused[K comparable, V anything](t *testing.T, k K, v V, parts ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte("previous"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantError(t, saveRow(path, k, v), parts...)
	if b, _ := os.ReadFile(path); string(b) != "previous" {
		t.Errorf("Save of %T replaced the previous file", v)
	}
}

func wantLoaded[V anything](t *testing.T, v V) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := saveRow(path, 1, v); err != nil {
		t.Errorf("Save of %T: %v", v, err)
	} else if got, err := loadRow[int, V](path); err != nil || !reflect.DeepEqual(got, v) {
		t.Errorf("%#v loads as %#v, %v", v, got, err)
	}
}

func TestSaveRefusesWhatWouldChange(t *testing.T) {
	wantSaveRefused(t, 7, box[writeOnly]{writeOnly{1}}, "V.n", "UnmarshalBinary")
	wantSaveRefused(t, 7, []quantity{{1}, {-1}}, "key 7", "[1]", "negative")
	wantSaveRefused(t, quantity{-1}, 1, "key {-1}", "negative")
	wantSaveRefused(t, tenantKey{1, 2}, 1, "key type", "tenant", "export it")
	wantSaveRefused(t, 7, tenantKey{1, 2}, "value type", "tenant", "export it")
	wantSaveRefused(t, 7, map[tenantKey]int{{1, 2}: 1, {1, 3}: 2}, "[key].tenant")
	wantSaveRefused(t, 1, []banyan.Ref[circle]{{}}, "banyan.Ref")
	wantSaveRefused(t, 1, []anything{audited{}}, "banyan.RegisterType")
	wantSaveRefused(t, time.Now(), 1, "t.UTC()")
	wantSaveRefused(t, time.Now().In(time.FixedZone("Odd", 300)), 1, "t.UTC()")
	type partial struct {
		ID    int
		Shard int `place:"-"`
	}
	wantSaveRefused(t, partial{1, 2}, 1, "would not be found")
}

func TestValuesLoadBackEqual(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 5, time.UTC)
	wantLoaded(t, struct{}{})
	wantLoaded(t, []map[string]int{nil, {}})
	wantLoaded(t, [][]int{nil, {}})
	wantLoaded(t, []*int{nil, new(0)})
	wantLoaded(t, new(*int))
	wantLoaded(t, new(time.Time))
	wantLoaded(t, noon.In(time.FixedZone("Odd", 5*60)))
	wantLoaded(t, math.Inf(1))
	wantLoaded(t, labelled{new(false)})
	wantLoaded(t, []quantity{{1}})
	wantLoaded(t, &stamped{noon, "note"})
	wantLoaded(t, ownStamp{noon, "note"})
	wantLoaded(t, map[string]shape{"a": &circle{1}})
	wantLoaded(t, []anything{"a", int32(1), true, nil, &circle{1}, circle{2}, invoice{audited{"ann"}, 5}, big.NewInt(7),
		netip.IPv6Loopback()})
	if err := saveRow(filepath.Join(t.TempDir(), "f"), time.Now().UTC(), 1); err != nil {
		t.Error(err)
	}
}

// borrowed keeps the slice that GobDecode gets.
type borrowed struct{ b []byte }

func (b borrowed) GobEncode() ([]byte, error) { return b.b, nil }
func (b *borrowed) GobDecode(p []byte) error  { b.b = p; return nil }

func TestLoadedRowsAreNotShared(t *testing.T) {
	const rows = batchFull/16 + 1
	path, s := filepath.Join(t.TempDir(), "f"), newSet[int, bill](t)
	buf := make([]byte, 1)
	for i := range rows {
		buf[0] = byte(i)
		if err := s.Insert(i, bill{Either: borrowed{buf}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Save(path); err != nil {
		t.Fatal(err)
	}
	s = loaded[int, bill](t, path)
	for i := range 2 * rows {
		row, _ := s.Lookup(i % rows)
		got := row.Either.(borrowed)
		if !bytes.Equal(got.b, []byte{byte(i % rows)}) {
			t.Fatalf("row %d is %v", i%rows, got)
		}
		got.b[0]++
	}
}
