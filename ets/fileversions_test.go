// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

var writeSamples = flag.Bool("write-samples", false, "write testdata/bills-3.ets again")

// bill has whatever package gob takes for nothing.
type bill struct {
	Paid   *bool
	Cents  *int
	Deep   **int
	Lines  []string
	In     map[string]bill
	Either any
	Next   []*bill
}

func bills() map[int]bill {
	no, zero, one := false, 0, 1
	null, nonzero := &zero, &one
	return map[int]bill{
		1: {Paid: &no, Cents: &zero, Deep: &null, Lines: []string{}},
		2: {},
		3: {Cents: &one, Deep: &nonzero, In: map[string]bill{"a": {Paid: &no}, "b": {}}},
		4: {Next: []*bill{{Cents: &zero}, {Next: []*bill{{Lines: []string{}}}}}},
	}
}

func loaded[K comparable, V any](t *testing.T, path string) *Set[K, V] {
	t.Helper()
	s := newSet[K, V](t)
	if _, err := s.Load(path); err != nil {
		t.Fatal(path, err)
	}
	return s
}

// TestFilesOfAllVersions: the samples were written by the versions of the format that their names end in, and open
// whole.
func TestFilesOfAllVersions(t *testing.T) {
	numbers := loaded[string, int](t, "testdata/numbers-1.ets")
	for i := range 500 {
		if v, ok := numbers.Lookup(fmt.Sprint(i)); v != i || !ok {
			t.Fatal(i, v, ok)
		}
	}
	words, n := &info{kind: kindBag, types: typesOf[int, objects[string]]()}, 0
	if err := load("testdata/words-1.ets", words, func(*fileRow[int, string]) error { n++; return nil }); n != 500 || err != nil {
		t.Error(n, err)
	}
	const sample = "testdata/bills-3.ets"
	s := newSet[int, bill](t)
	for k, v := range bills() {
		_ = s.Insert(k, v)
	}
	_, _ = s.Expire(2, 200*365*24*time.Hour)
	path := filepath.Join(t.TempDir(), "f")
	if *writeSamples {
		path = sample
	}
	if err := s.Save(path); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, sample, "testdata/bills-2.ets"} {
		s := loaded[int, bill](t, path)
		b, _ := s.core.dir.find(2)
		if e, _ := b.due.get(2); (e.kind == fixed) == strings.HasSuffix(path, "-2.ets") {
			t.Errorf("%s: row 2 has the expiry %v", path, e)
		}
		for k, want := range bills() {
			if got, ok := s.Lookup(k); !ok || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, row %d: %+v, want %+v", path, k, got, want)
			}
		}
	}
}

func TestSaveLargeRows(t *testing.T) {
	needs.Time(t)
	s := newSet[int, string](t)
	large := strings.Repeat("x", frameMost/3)
	for i := range 4 {
		_ = s.Insert(i, large)
	}
	_ = s.Insert(4, strings.Repeat(large, 4)) // more than a frame
	path := filepath.Join(t.TempDir(), "f")
	if err := s.Save(path); err != nil {
		t.Fatal(err)
	}
	back := loaded[int, string](t, path)
	if v, _ := back.Lookup(4); back.Len() != 5 || len(v) != 4*len(large) {
		t.Error(back.Len(), len(v))
	}
}

type ownGobber struct{ n int }

func (ownGobber) GobEncode() ([]byte, error) { panic("not this one") }

func (*ownGobber) GobDecode([]byte) error { return nil }

// TestSaveWhatCannotBe: values that cannot be encoded are an error, and not the end of the program.
func TestSaveWhatCannotBe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	ring := &bill{}
	ring.Next = []*bill{ring}
	s := newSet[int, bill](t)
	if err := s.Insert(1, *ring); err != nil {
		t.Fatal(err)
	}
	if err := s.Save(path); err == nil || !strings.Contains(err.Error(), "contains itself") {
		t.Error(err)
	}
	if err := saveRow(path, 1, ring); err == nil || !strings.Contains(err.Error(), "contains itself") {
		t.Error(err)
	}
	if err := saveRow(path, 1, ownGobber{1}); err == nil || !strings.Contains(err.Error(), "not this one") {
		t.Error(err)
	}
	if files, _ := os.ReadDir(filepath.Dir(path)); len(files) != 0 {
		t.Error("files are left:", files)
	}
}
