// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
)

// initials orders words by their first letter, and has none for the empty one.
func initials(a, b string) int { return int(a[0]) - int(b[0]) }

func panics(f func()) (did bool) {
	defer func() { did = recover() != nil }()
	f()
	return false
}

// TestComparisonPanics: whoever brings the odd key gets the panic, and no lock stays behind, whatever was called.
func TestComparisonPanics(t *testing.T) {
	n := startNode(t)
	for name, use := range map[string]func(s *OrderedSet[string, int]){
		"insert": func(s *OrderedSet[string, int]) { _ = s.Insert("", 1) },
		"new":    func(s *OrderedSet[string, int]) { _, _ = s.InsertNew("", 1) },
		"lookup": func(s *OrderedSet[string, int]) { s.Lookup("") },
		"take":   func(s *OrderedSet[string, int]) { _, _, _ = s.Take("") },
		"compute": func(s *OrderedSet[string, int]) {
			_, _, _ = s.Compute("", func(int, bool) (int, bool) { return 1, true })
		},
		"add":  func(s *OrderedSet[string, int]) { _, _ = Add(s, "", 1) },
		"next": func(s *OrderedSet[string, int]) { s.Next("") },
		"prev": func(s *OrderedSet[string, int]) { s.Prev("") },
		"range": func(s *OrderedSet[string, int]) {
			for range s.Range(Between("", "b")) {
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := must[*OrderedSet[string, int]](t)(NewOrderedSetFunc[string, int](n, "", initials))
			for c := 'a'; c <= 'z'; c++ {
				_ = s.Insert(string(c), int(c))
			}
			if !panics(func() { use(s) }) {
				t.Error("no panic")
			}
			audit(t, s.core)
			if v, ok := s.Lookup("b"); !ok || v != 'b' {
				t.Error(v, ok)
			}
		})
	}
}

// TestComparisonPanicsWhileSplitting: it may begin to panic at any time, also when a block is halved for a write that
// is done.
func TestComparisonPanicsWhileSplitting(t *testing.T) {
	var moody atomic.Int64
	s := must[*OrderedSet[int, int]](t)(NewOrderedSetFunc[int, int](startNode(t), "", func(a, b int) int {
		if moody.Add(-1) == 0 {
			panic("not now")
		}
		return a - b
	}))
	for i := range 3000 {
		moody.Store(int64(i % 40)) // each comparison of an insert in its turn
		panics(func() { _ = s.Insert(i*7919%3000, i) })
	}
	moody.Store(0)
	audit(t, s.core)
	for i := range 3000 {
		_ = s.Insert(i, i)
	}
	audit(t, s.core)
	if s.Len() != 3000 {
		t.Error(s.Len())
	}
}

// TestStandsStill: a function that never returns holds up its part of its table, and nothing of the node.
func TestStandsStill(t *testing.T) {
	n := startNode(t)
	s := must[*Set[int, int]](t)(NewSet[int, int](n, "slow", TTL(time.Hour)))
	_ = s.Insert(1, 1)
	in, gate := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		_, _, _ = s.Compute(1, func(int, bool) (int, bool) { close(in); <-gate; return 1, true })
	})
	<-in
	ref := must[banyan.Ref[*keeper]](t)(keeperOf(n))
	_ = banyan.Send(n.Context(t.Context()), ref.PID(), tick{}) // the keeper sweeps
	if _, err := NewSet[int, int](n, "other"); err != nil {
		t.Error(err)
	}
	if all, err := Tables(n); err != nil || len(all) != 2 {
		t.Error(all, err)
	}
	if err := s.Drop(); err != nil {
		t.Error(err)
	}
	if _, err := NewSet[int, int](n, "slow"); err != nil {
		t.Error("the name of a table that was dropped:", err)
	}
	close(gate)
	wg.Wait()
}

type touchy struct{ P *int }

var touchyBad atomic.Bool

func (v touchy) Clone() touchy {
	if touchyBad.Load() {
		panic("no copies")
	}
	return v
}

// TestClonePanicsInEvent costs the event.
func TestClonePanicsInEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t)
		other := must[*Set[int, int]](t)(NewSet[int, int](n, "other"))
		to, err := banyan.Go(n, func(self *banyan.Self) error { <-self.Done(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		s := must[*Set[int, bill]](t)(NewSet[int, bill](n, "touchy", Events(to), TTL(time.Second)))
		_ = s.Insert(1, bill{Either: touchy{}})
		touchyBad.Store(true)
		defer touchyBad.Store(false)
		time.Sleep(5 * time.Second) //lint:sleep virtual time
		if st, err := s.Stats(); err != nil || st.EventsLost != 1 || st.Rows != 0 || other.Err() != nil {
			t.Error(st.EventsLost, st.Rows, err, other.Err())
		}
	})
}

// TestComputeOnce: a function that is given to Compute may have effects, so it runs once also where room must be made
// first.
func TestComputeOnce(t *testing.T) {
	for _, opts := range [][]Option{{Cap(1), Evict()}, {Cap(1)}} {
		s := newSet[int, int](t, opts...)
		_ = s.Insert(1, 1)
		n := 0
		_, kept, err := s.Compute(2, func(int, bool) (int, bool) { n++; return n, true })
		if n != 1 || kept != (err == nil) || (err == nil) != (len(opts) == 2) {
			t.Errorf("%d options: called %d times, kept %v: %v", len(opts), n, kept, err)
		}
		if ok, err := s.Update(3, func(int) int { return 0 }); ok || err != nil || s.Len() != 1 {
			t.Error("an update of what is not there:", ok, err, s.Len())
		}
		panics(func() { _, _, _ = s.Compute(4, func(int, bool) (int, bool) { panic("f") }) })
		_, _ = s.Delete(2)
		_, _ = s.Delete(1)
		if err := s.Insert(5, 5); err != nil || s.Len() != 1 {
			t.Error("a function that panicked keeps room:", err, s.Len())
		}
		audit(t, s.core)
	}
}

// TestEvictTakesAll: whoever makes room gets it.
func TestEvictTakesAll(t *testing.T) {
	insert := func(insert func(int, int) error, length func() int, most int) {
		var wg sync.WaitGroup
		for g := range 16 {
			wg.Go(func() {
				for i := range 2000 {
					if err := insert(g*10000+i, i); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		if length() != most {
			t.Errorf("%d rows, want %d", length(), most)
		}
	}
	for _, most := range []int{2, 100} {
		s, o := newSet[int, int](t, Cap(most), Evict()), newInts(t, Cap(most), Evict())
		insert(s.Insert, s.Len, most)
		insert(o.Insert, o.Len, most)
		audit(t, s.core)
		audit(t, o.core)
	}
}

func TestExpiryOfOddKeysAndTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t)
		s := must[*Set[string, int]](t)(NewSet[string, int](n, ""))
		_ = s.InsertFor("long", 1, math.MaxInt64)
		_ = s.InsertFor("counter", 1, time.Minute)
		if v, err := Add(s, "counter", 1); v != 2 || err != nil {
			t.Error(v, err)
		}
		f := must[*OrderedSet[float64, int8]](t)(NewOrderedSet[float64, int8](n, ""))
		_ = f.InsertFor(math.NaN(), 1, time.Minute)
		time.Sleep(2 * time.Minute) //lint:sleep virtual time
		if !s.Has("long") {
			t.Error("a row that is to live 292 years has expired")
		}
		if s.Has("counter") || f.Has(math.NaN()) {
			t.Error("a counter or NaN lives for ever")
		}
		_ = f.Insert(math.NaN(), 2)
		time.Sleep(time.Minute) //lint:sleep virtual time
		if v, ok := f.Lookup(math.NaN()); v != 2 || !ok {
			t.Error("the next row of NaN has expired with the first")
		}
	})
}

// TestHeirIsBusy: the table waits for an heir for whose messages its mailbox, or the node, has no room, and can
// be read meanwhile.
func TestHeirIsBusy(t *testing.T) {
	for want, budget := range map[error]int64{banyan.ErrMailboxFull: 1 << 30, banyan.ErrNodeBusy: 1} {
		t.Run(want.Error(), func(t *testing.T) { testBusyHeir(t, want, budget) })
	}
}

func testBusyHeir(t *testing.T, want error, budget int64) {
	synctest.Test(t, func(t *testing.T) {
		n, err := banyan.Start("ets@127.0.0.1", banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithQueueBudget(budget))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(t.Context())
		limits := banyan.Limits{Messages: 1}
		if want == banyan.ErrNodeBusy {
			limits = banyan.Limits{Messages: 1 << 20}
		}
		gate, got, waiting := make(chan struct{}), make(chan int, 1), 0
		heir, err := banyan.Go(n, func(self *banyan.Self) error {
			<-gate
			for range waiting {
				if _, err := banyan.ReceiveOf[int](self, self); err != nil {
					return err
				}
			}
			m, err := banyan.ReceiveOf[Transfer[*Set[int, int]]](self, self)
			if err != nil {
				return err
			}
			got <- m.Table.Len()
			return m.Table.Insert(2, 2)
		}, banyan.Mailbox(limits))
		if err != nil {
			t.Fatal(err)
		}
		ctx := n.Context(t.Context())
		for {
			err = banyan.Send(ctx, heir, 1)
			if err != nil {
				break
			}
			waiting++
		}
		if !errors.Is(err, want) {
			t.Fatal(err)
		}
		if _, err := banyan.Go(n, func(self *banyan.Self) error {
			s, err := NewSet[int, int](self, "mine", Heir(heir, nil))
			if err == nil {
				err = s.Insert(1, 1)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) //lint:sleep virtual time
		if r, err := ReadSet[int, int](n, "mine"); err != nil || r.Len() != 1 {
			t.Error("the table is lost:", err)
		}
		close(gate)
		if rows := <-got; rows != 1 {
			t.Error(rows)
		}
	})
}
