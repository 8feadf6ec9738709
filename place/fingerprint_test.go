// SPDX-License-Identifier: Apache-2.0

package place

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestFingerprintComparesCommonFields(t *testing.T) {
	type line struct{ Count int }
	type giftLine struct {
		Count int
		Gift  bool
	}
	type renamed struct {
		Quantity int `etf:"count"`
	}
	type order[L any] struct {
		Lines []L
		BySKU map[string]*L
	}
	type free struct{ Value any }
	type timed struct {
		At    time.Time
		Until *time.Time
	}
	for name, c := range map[string]struct {
		old, new any
		same     bool
		byDigest bool // if old has only a digest, as from an earlier release
	}{
		"gained":            {line{1}, giftLine{1, true}, true, true},
		"gained two":        {line{1}, struct{ Count, A, B int }{1, 2, 3}, true, true},
		"gained, different": {line{1}, giftLine{2, true}, false, false},
		"lost":              {giftLine{1, true}, line{1}, true, false},
		"zero in one":       {giftLine{1, true}, giftLine{1, false}, false, false},
		"renamed":           {line{1}, renamed{1}, true, true},
		"renamed, other":    {line{1}, renamed{2}, false, false},
		"made a pointer":    {line{1}, struct{ Count *int64 }{new(int64(1))}, true, true},
		"nested": {order[line]{[]line{{1}, {2}}, map[string]*line{"a": {3}, "b": nil}},
			order[giftLine]{[]giftLine{{1, true}, {2, false}}, map[string]*giftLine{"a": {3, true}, "b": nil}}, true, true},
		"nested, reordered": {order[line]{Lines: []line{{1}, {2}}}, order[giftLine]{Lines: []giftLine{{2, true}, {1, true}}}, false, false},
		"nested, shorter":   {order[line]{Lines: []line{{0}}}, order[line]{Lines: []line{}}, false, false},
		"nested, other key": {order[line]{BySKU: map[string]*line{"a": {}}}, order[line]{BySKU: map[string]*line{"b": {}}}, false, false},
		"nested, nil":       {order[line]{BySKU: map[string]*line{"a": {}}}, order[line]{BySKU: map[string]*line{"a": nil}}, false, false},
		"JSON":              {free{map[string]any{"a": []any{1.0}}}, free{map[string]any{"a": []any{"1"}}}, false, false},
		"times":             {timed{time.Unix(1, 0), new(time.Unix(1, 0))}, timed{time.Unix(2, 0), new(time.Unix(2, 0))}, true, false},
	} {
		old, now := nestedFingerprint(reflect.ValueOf(c.old)), nestedFingerprint(reflect.ValueOf(c.new))
		if now.matches(old) != c.same || old.matches(now) != c.same {
			t.Errorf("%s: got %v and %v", name, now.matches(old), old.matches(now))
		}
		old.detail = ""
		if now.matches(old) != c.byDigest || old.matches(now) != c.byDigest {
			t.Errorf("%s, by digest: got %v and %v", name, now.matches(old), old.matches(now))
		}
	}
}

func TestFingerprintOfWideMessageIsExact(t *testing.T) {
	for _, width := range []int{maxColumns - 1, maxColumns} {
		var fields []reflect.StructField
		for i := range width {
			fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: reflect.TypeFor[int]()})
		}
		v := reflect.New(reflect.StructOf(fields)).Elem()
		for i := range width - 1 {
			v.Field(i).SetInt(1)
		}
		first := nestedFingerprint(v)
		v.Field(width - 1).SetInt(1)
		d := parseDetail(first.detail)
		d.request = digestOf()
		if nestedFingerprint(v).matches(first) || len(d.encode()) > maxDetail {
			t.Errorf("%d fields: another message matches, or the detail has %d bytes", width, len(d.encode()))
		}
	}
}

func FuzzDetail(f *testing.F) {
	f.Add(detail{"r", strings.Repeat("c", columnSize), strings.Repeat("e", earlierSize), "i", "o", 2, "s", receiptFlags{bound: true}, "w"}.encode(), "")
	f.Fuzz(func(t *testing.T, a, b string) {
		if x, y := (fingerprint{"x", a}), (fingerprint{"y", b}); x.matches(y) && a == "" && b == "" {
			t.Error("different digests match")
		}
		if d := parseDetail(a); parseDetail(d.encode()) != d {
			t.Errorf("%q does not read back", a)
		}
	})
}

func TestStoredFormOfDetail(t *testing.T) {
	sample, err := os.ReadFile("testdata/stored/detail.txt")
	if err != nil {
		t.Fatal(err)
	}
	stored, err := hex.DecodeString(strings.TrimSpace(string(sample)))
	if err != nil {
		t.Fatal(err)
	}
	want := detail{columns: "8 bytes.", origin: "16-byte origin.."}
	if got := parseDetail(string(stored)); got != want || want.encode() != string(stored) {
		t.Errorf("the sample reads as %+v, and the detail is stored as %x", got, want.encode())
	}
}
