// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"bytes"
	"encoding/gob"
	"errors"
	"math"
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
	invoice struct { // gob skips an embedded struct whose type is unexported
		audited
		Cents int
	}
	stamped struct { // gob calls the GobEncode of time.Time for the whole struct
		time.Time
		Note string
	}
	ownStamp struct { // has its own methods, which omit Note on purpose
		time.Time
		Note string
	}
	tenantKey struct{ ID, tenant int }

	writeOnly struct{ N int }
	quantity  struct{ N int8 }
	labelled  struct{ Paid *bool } // gob does not use MarshalText

	shape  interface{ area() int }
	circle struct{ R int }
)

func (s ownStamp) GobEncode() ([]byte, error)    { return s.Time.GobEncode() }
func (s *ownStamp) GobDecode(b []byte) error     { return s.Time.GobDecode(b) }
func (writeOnly) MarshalBinary() ([]byte, error) { return []byte{1}, nil }
func (labelled) MarshalText() ([]byte, error)    { return []byte("label"), nil }
func (c *circle) area() int                      { return 3 * c.R * c.R }
func (n quantity) GobEncode() ([]byte, error)    { return []byte{byte(n.N)}, nil }

func (n *quantity) GobDecode(b []byte) error {
	n.N = int8(b[0])
	if n.N < 0 {
		return errors.New("negative")
	}
	return nil
}

func init() {
	gob.Register(circle{}) // only *circle is a shape
	gob.Register(invoice{})
	gob.Register(borrowed{})
}

// saveRow writes a file of one row. It uses no table, because each pair of types takes a second to compile.
func saveRow[K comparable, V anything](path string, k K, v V) error {
	return save(path, &info{kind: kindSet, types: typesOf[K, V]()}, func(yield func(K, V) bool) { yield(k, v) })
}

func loadRow[K comparable, V anything](path string) (v V, err error) {
	_, err = load(path, &info{kind: kindSet, types: typesOf[K, V]()}, func(_ K, row V) error {
		v = row
		return nil
	})
	return v, err
}

func wantSaveRefused[K comparable, V anything](t *testing.T, k K, v V, parts ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte("previous"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := saveRow(path, k, v)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("Save of %T: got %v, want an error with %q", v, err, part)
		}
	}
	if b, _ := os.ReadFile(path); string(b) != "previous" {
		t.Errorf("Save of %T replaced the previous file", v)
	}
}

func wantLoaded[V anything](t *testing.T, v, want V) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := saveRow(path, 1, v); err != nil {
		t.Errorf("Save of %T: %v", v, err)
	} else if got, err := loadRow[int, V](path); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v loads as %#v, %v; want %#v", v, got, err, want)
	}
}

func TestSaveRefusesUnreadableRows(t *testing.T) {
	wantSaveRefused(t, 7, box[writeOnly]{writeOnly{1}}, "key 7", "value.V", "UnmarshalBinary")
	wantSaveRefused(t, 7, []quantity{{1}, {-1}}, "value[1]", "negative")
	wantSaveRefused(t, quantity{-1}, 1, ": key:", "negative")
	wantSaveRefused(t, 7, map[string]shape{"a": &circle{1}}, "value[a]", "gob.Register")
}

func TestSaveRefusesToDropFields(t *testing.T) {
	now := time.Now()
	wantSaveRefused(t, 7, []invoice{{}, {audited{"ann"}, 5}}, "key 7", "value[1].audited.By", "export its type")
	wantSaveRefused(t, 7, box[anything]{invoice{audited{"ann"}, 5}}, "value.V.audited.By")
	wantSaveRefused(t, 7, &stamped{now, "note"}, "value.Note", "give the embedded field a name")
	wantSaveRefused(t, 7, struct{ *stamped }{&stamped{now, "note"}}, "value.stamped.Note")
	wantSaveRefused(t, tenantKey{1, 2}, 1, "key.tenant", "export the field")
	wantSaveRefused(t, 7, map[tenantKey]int{{1, 2}: 1, {1, 3}: 2}, "value[key].tenant")

	// The same types are saved as long as nothing is lost.
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	wantLoaded(t, invoice{Cents: 5}, invoice{Cents: 5})
	wantLoaded(t, stamped{Time: noon}, stamped{Time: noon})
	wantLoaded(t, map[tenantKey]int{{ID: 1}: 1}, map[tenantKey]int{{ID: 1}: 1})
	wantLoaded(t, ownStamp{noon, "note"}, ownStamp{Time: noon})
}

func TestZerosBehindMarshalText(t *testing.T) {
	wantLoaded(t, labelled{new(false)}, labelled{new(false)})
}

// TestValuesLoadBack pins the ets column of "What reads back" in docs/tables.md.
func TestValuesLoadBack(t *testing.T) {
	wantLoaded(t, map[string]int{}, map[string]int{})
	wantLoaded[map[string]int](t, nil, nil)
	wantLoaded(t, []map[string]int{nil}, []map[string]int{{}})
	wantLoaded(t, [][]int{nil, {}}, [][]int{nil, {}})
	wantLoaded(t, new(*int), new(*int))
	wantLoaded(t, new(time.Time), new(time.Time))
	wantLoaded(t, tenantKey{1, 2}, tenantKey{ID: 1})
	wantLoaded(t, []anything{"a", int32(1), true, nil, &circle{1}}, []anything{"a", int32(1), true, nil, circle{1}})
	wantLoaded(t, math.Inf(1), math.Inf(1))
	wantSaveRefused(t, 1, []banyan.Ref[circle]{{}}, "no exported fields")
	wantSaveRefused(t, 1, []*int{nil}, "nil")
	wantSaveRefused(t, 1, []anything{audited{}}, "not registered")
	wantSaveRefused(t, 1, []error{errors.New("failed")}, "not registered")

	path := filepath.Join(t.TempDir(), "f")
	noon := time.Date(2026, 1, 2, 12, 0, 0, 5, time.FixedZone("Odd", 5*60))
	if err := saveRow(path, noon, noon); err != nil {
		t.Fatal(err)
	}
	if _, err := isolate[time.Time, time.Time](); err != nil {
		t.Fatal(err)
	}
	rows, err := load(path, &info{kind: kindSet, types: typesOf[time.Time, time.Time]()}, func(key, got time.Time) error {
		name, offset := got.Zone()
		if !got.Equal(noon) || name != "" || offset != 5*60 {
			t.Errorf("%v loads as %v", noon, got)
		}
		if key == noon {
			t.Errorf("a time with a named zone is still the same key: update the manual")
		}
		return nil
	})
	if rows != 1 || err != nil {
		t.Errorf("loaded %d rows: %v", rows, err)
	}
}

// loadAs loads a file that was written from an earlier definition of V.
func loadAs[V anything](t *testing.T, file []byte) (v V, err error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = load(path, &info{}, func(_ int, row V) error { v = row; return nil })
	return v, err
}

// TestChangedFields pins the ets column of the table of field changes in docs/formats.md.
func TestChangedFields(t *testing.T) {
	type account struct{ Balance, Limit, Points int }
	var file bytes.Buffer
	if err := write(&file, &info{}, func(yield func(int, account) bool) { yield(1, account{1, 2, 3}) }); err != nil {
		t.Fatal(err)
	}
	type changed struct{ Limit, Added, Balance, Bonus int } // Bonus was Points
	if got, err := loadAs[changed](t, file.Bytes()); err != nil || got != (changed{Limit: 2, Balance: 1}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := loadAs[struct{ Balance string }](t, file.Bytes()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a field of another type: got %v, want ErrCorrupt", err)
	}
}

// borrowed keeps the slice that gob passes to it.
type borrowed struct{ B []byte }

func (b borrowed) GobEncode() ([]byte, error) { return b.B, nil }
func (b *borrowed) GobDecode(p []byte) error  { b.B = p; return nil }

func TestLoadedRowsAreNotShared(t *testing.T) {
	const rows = frameRows + 1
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
		if !bytes.Equal(got.B, []byte{byte(i % rows)}) {
			t.Fatalf("row %d is %v", i%rows, got)
		}
		got.B[0]++
	}
}
