// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"errors"
	"math"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
)

func TestCounterLimitAtTheEndOfItsType(t *testing.T) {
	s := newSet[float64, int8](t)
	for _, c := range []struct{ from, d, limit, want int8 }{
		{127, 1, 127, 5}, {100, 100, 120, 5}, {-128, -1, -128, 5}, {126, 1, 127, 127}, {-127, -1, -128, -128}, {7, 0, 7, 7},
	} {
		_ = s.Insert(0, c.from)
		if got, err := AddUpTo(s, 0, c.d, c.limit, 5); got != c.want || err != nil {
			t.Errorf("%+v: got %d, %v", c, got, err)
		}
	}
}

// A table without order cannot find the key NaN, so it could neither evict nor sweep that row.
func TestRowThatCouldNeverLeaveIsRefused(t *testing.T) {
	for _, opts := range [][]Option{nil, {Cap(1), Evict()}, {TTL(time.Hour)}} {
		s := newSet[float64, int8](t, opts...)
		if err := s.Insert(math.NaN(), 1); !errors.Is(err, banyan.ErrBadArgument) {
			t.Error("NaN:", err)
		}
		if _, err := Add(s, math.NaN(), 1); !errors.Is(err, banyan.ErrBadArgument) {
			t.Error("a counter of NaN:", err)
		}
		_ = s.Insert(1, 1)
		rows := 0
		for range s.All() {
			rows++
		}
		if rows != 1 || s.Len() != 1 {
			t.Errorf("%d rows, Len is %d", rows, s.Len())
		}
	}
}

func TestServeAfterTheTableWasMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t)
		old := must[*Set[string, int]](t)(NewSet[string, int](n, "t"))
		must[banyan.PID](t)(Serve(n, old.ReadOnly()))
		if _, err := Serve(n, old.ReadOnly()); !errors.Is(err, banyan.ErrNameTaken) {
			t.Error("served twice:", err)
		}
		_ = old.Drop()
		s := must[*Set[int, int]](t)(NewSet[int, int](n, "t"))
		_ = s.Insert(1, 7)
		must[banyan.PID](t)(Serve(n, s.ReadOnly()))
		if v, err := At[int, int]("t", "").Get(n.Context(t.Context()), 1); v != 7 || err != nil {
			t.Error(v, err)
		}
	})
}

// BenchmarkOwnerEnds is the life of a process with a table, beside 10,000 other tables.
func BenchmarkOwnerEnds(b *testing.B) {
	n := startNode(b)
	for range 10_000 {
		must[*Set[int, int]](b)(NewSet[int, int](n, ""))
	}
	made := make(chan error)
	for b.Loop() {
		must[banyan.PID](b)(banyan.Go(n, func(self *banyan.Self) error {
			_, err := NewSet[int, int](self, "")
			made <- err
			return nil
		}))
		if err := <-made; err != nil {
			b.Fatal(err)
		}
	}
}

// Insert refuses such rows, but a stored file may have them.
func TestFileWithNaNKeyLoads(t *testing.T) {
	old, path := newSet[float64, int8](t).Table, filepath.Join(t.TempDir(), "table")
	old.loading = true
	if err := errors.Join(old.Insert(math.NaN(), 1), old.Insert(2, 2), old.Save(path)); err != nil {
		t.Fatal(err)
	}
	if n, err := newSet[float64, int8](t).Load(path); n != 2 || err != nil {
		t.Errorf("loaded %d rows: %v", n, err)
	}
}
