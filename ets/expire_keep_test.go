// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"errors"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
)

func elapse(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
	synctest.Wait()
}

func wantKeys(t *testing.T, s *Set[int, int], want ...int) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(maps.Collect(s.All()))); !slices.Equal(got, want) {
		t.Errorf("at %v the keys are %v, want %v", time.Since(s.core.born), got, want)
	}
}

func TestChangesKeepDeadline(t *testing.T) {
	for _, ttl := range []time.Duration{0, 10 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := newSet[int, int](t, TTL(ttl))
			bag := must[*Bag[int, int]](t)(NewBag[int, int](s.info.node, "", TTL(ttl)))
			for k := range 5 {
				_ = s.InsertFor(k, 0, time.Minute)
			}
			_, _ = s.Expire(4, 0)
			_, _ = bag.Insert(0, 0)
			_, _ = bag.Expire(0, time.Minute)
			elapse(30 * time.Second)
			_, _ = s.Update(0, func(v int) int { return v + 1 })
			_, _, _ = s.Compute(1, func(v int, _ bool) (int, bool) { return v + 1, true })
			_, _ = Add(s, 2, 1)
			_, _ = AddUpTo(s, 3, 1, 5, 0)
			_, _ = Add(s, 4, 1)
			_, _ = bag.Insert(0, 1)
			_, _ = bag.DeleteObject(0, 0)
			elapse(30*time.Second - 1)
			wantKeys(t, s, 0, 1, 2, 3, 4)
			had := bag.Has(0)
			elapse(1)
			wantKeys(t, s, 4)
			if !had || bag.Has(0) {
				t.Errorf("TTL %v: the bag had its key before the deadline: %v, and after: %v", ttl, had, bag.Has(0))
			}
		})
	}
}

func TestPastDeadlineExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSet[int, int](t)
		_ = s.InsertFor(0, 0, 0)
		_ = s.InsertFor(1, 0, math.MinInt64)
		_ = s.Insert(2, 0)
		_, _ = s.Expire(2, -1)
		_ = s.InsertFor(3, 0, time.Second)
		_ = s.Insert(3, 0) // a new row
		wantKeys(t, s, 3)
		elapse(3 * time.Second)
		if st := must[Stats](t)(s.Stats()); st.Expired != 3 || st.Rows != 1 {
			t.Errorf("%+v", st)
		}
	})
}

func TestFileKeepsDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "f")
		s := newSet[int, int](t, TTL(10*time.Minute))
		_ = s.InsertFor(0, 0, time.Minute)
		_ = s.InsertFor(1, 0, 8*time.Minute)
		_ = s.Insert(2, 0)
		_ = s.Insert(3, 0)
		_ = s.Insert(4, 0)
		_, _ = s.Expire(4, 0)
		_ = s.InsertFor(5, 0, math.MaxInt64)
		if err := s.Save(path); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Minute)
		back := must[*Set[int, int]](t)(NewSet[int, int](s.info.node, "", TTL(10*time.Minute)))
		shorter := must[*Set[int, int]](t)(NewSet[int, int](s.info.node, "", TTL(time.Minute)))
		must[int](t)(shorter.Load(path))
		if n := must[int](t)(back.Load(path)); n != 5 || must[Stats](t)(back.Stats()).Expired != 1 {
			t.Errorf("loaded %d rows", n)
		}
		_, _ = Add(back, 1, 1)
		_, _ = Add(back, 3, 1) // starts the TTL again
		elapse(3*time.Minute - 1)
		wantKeys(t, back, 1, 2, 3, 4, 5)
		wantKeys(t, shorter, 1, 4, 5)
		elapse(1)
		wantKeys(t, back, 2, 3, 4, 5)
		elapse(2 * time.Minute)
		wantKeys(t, back, 3, 4, 5)
		elapse(5 * time.Minute)
		wantKeys(t, back, 4, 5)
	})
}

func TestFileKeepsDeadlinesOfBag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, path := startNode(t), filepath.Join(t.TempDir(), "f")
		bag := must[*Bag[int, int]](t)(NewBag[int, int](n, ""))
		for k, after := range []time.Duration{time.Minute, time.Hour, 0} {
			_, _ = bag.Insert(k, 1)
			_, _ = bag.Insert(k, 2)
			_, _ = bag.Expire(k, after)
		}
		if err := bag.Save(path); err != nil {
			t.Fatal(err)
		}
		elapse(30 * time.Minute)
		events := make(chan Event[int, []int], 1)
		to := must[banyan.PID](t)(banyan.Go(n, func(self *banyan.Self) error {
			e, err := banyan.ReceiveOf[Event[int, []int]](self, self)
			events <- e
			return err
		}))
		back := must[*Bag[int, int]](t)(NewBag[int, int](n, "", Events(to)))
		if loaded := must[int](t)(back.Load(path)); loaded != 4 || back.Len() != 4 {
			t.Errorf("loaded %d values, and has %d", loaded, back.Len())
		}
		if e := <-events; e.What != Expired || e.Key != 0 || !slices.Equal(e.Value, []int{1, 2}) {
			t.Errorf("%+v", e)
		}
		elapse(30 * time.Minute)
		if back.Has(1) || !back.Has(2) {
			t.Error(back.Lookup(1), back.Lookup(2))
		}
	})
}

// Save reads a snapshot while writers continue, so the deadlines must be those of the same moment.
func TestSnapshotHoldsDeadlines(t *testing.T) {
	s := newInts(t)
	_ = s.InsertFor(1, 1, time.Hour)
	snapshot := s.core.snapshot()
	_, _ = s.Delete(1)
	if e, _ := snapshot.parts[0].due.get(1); e.kind != fixed {
		t.Errorf("the snapshot has the expiry %v", e)
	}
}

func TestExpiredRowsDoNotFillTheCap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSet[int, int](t, Cap(2))
		_, _ = s.InsertFor(0, 0, time.Millisecond), s.Insert(1, 0)
		if err := s.Insert(2, 0); !errors.Is(err, ErrFull) {
			t.Errorf("got %v, want ErrFull", err)
		}
		elapse(time.Millisecond) // long before the next sweep
		if err := s.Insert(2, 0); err != nil {
			t.Error(err)
		}
		wantKeys(t, s, 1, 2)
	})
}
