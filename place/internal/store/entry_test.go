// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// newShard returns the only shard of a kind in a new database.
func newShard(t *testing.T, expire time.Duration) (*DB, *Shard) {
	d := openStore(t, openDB(t))
	return d, declare(t, d, Kind{Name: "cart", Shards: 1, Expire: expire}).Shard(0, 1)
}

func expectDue(t *testing.T, s *Shard, want ...Wake) {
	t.Helper()
	if got := due(t, s); !slices.Equal(got, want) {
		t.Fatalf("due rows: got %v, want %v", got, want)
	}
}

func TestLoadWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, s := newShard(t, time.Hour)
		put(t, s, "0", record("v", in(time.Minute)))
		put(t, s, "1", record("v"))
		before := logEntries(d)
		for i := range 20 {
			e, r := load(t, s, fmt.Sprint(i))
			if r.Exists != (i < 2) {
				t.Errorf("key %d: got %s", i, describe(r))
			}
			must(t, e.Reindex(t.Context(), r, true))
		}
		if n := logEntries(d) - before; n != 0 {
			t.Errorf("loads wrote %d log entries", n)
		}
	})
}

func TestDueRowFollowsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, s := newShard(t, 0)
		soon, late := in(time.Minute), in(time.Hour)
		put(t, s, "b", record("v", late))
		e, _ := load(t, s, "a")
		for _, step := range []struct {
			r    Record
			wake int64
		}{
			{record("1", late), late},
			{record("2", late, soon), soon},
			{record("3", soon), soon},
			{record("4", late), late},
			{record("5"), 0},
			{record("6", -5), -5}, // before 1970
			{Record{}, 0},
		} {
			must(t, save(e, step.r))
			expect(t, s, "a", step.r)
			want := []Wake{{step.wake, "a"}, {late, "b"}}
			expectDue(t, s, slices.DeleteFunc(want, func(w Wake) bool { return w.At == 0 })...)
			if at, err := s.FirstReminder(t.Context(), "a"); err != nil || at != step.wake || e.Wake() != step.wake {
				t.Errorf("FirstReminder: %d, %v; Wake: %d; want %d", at, err, e.Wake(), step.wake)
			}
		}
		put(t, s, "b", Record{})
		if rows := dump(t, d, tablesOf(d).shards); len(rows) != 1 {
			t.Errorf("rows after deleting all keys: got %v, want only the fence", rows)
		}
	})
}

// faultyRows fails commits while fail is set, after applying them if apply is set.
type faultyRows struct {
	Rows
	fail, apply bool
}

var errInjected = errors.New("injected fault")

func (f *faultyRows) Commit(writes []Row, done func(error)) {
	switch {
	case !f.fail:
		f.Rows.Commit(writes, done)
	case f.apply:
		f.Rows.Commit(writes, func(error) { done(errInjected) })
	default:
		done(errInjected)
	}
}

// Whichever saves fail, and whether or not they took effect, the index matches the record, and Entry.Wake is not late.
func TestFailedSavesLeaveNoOrphans(t *testing.T) {
	for _, expire := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			d, s := newShard(t, expire)
			load(t, s, "k")
			rows := &faultyRows{Rows: s.rows}
			s.rows = rows
			e, stored := load(t, s, "k")
			rng := rand.New(rand.NewPCG(1, uint64(expire)))
			times := []int64{in(time.Second), in(5 * time.Second), in(15 * time.Second), in(time.Hour)}
			for i := range 200 {
				r := record(fmt.Sprint(i), times[rng.IntN(len(times)):]...)
				switch rng.IntN(6) {
				case 0:
					r = Record{}
				case 1:
					r.Reminders = nil
				case 2:
					e, _ = load(t, s, "k")
				}
				rows.fail, rows.apply = rng.IntN(3) > 0, rng.IntN(2) == 0
				if err := save(e, r); (err != nil) != rows.fail {
					t.Fatalf("save %d returned %v", i, err)
				}
				if !rows.fail || rows.apply {
					stored = r
				}
				expect(t, s, "k", stored)
				checkIndex(t, d)
				if list := due(t, s); len(list) > 0 && Earlier(e.Wake(), list[0].At) != e.Wake() {
					t.Fatalf("save %d: Wake is %d, but the due row is at %d", i, e.Wake(), list[0].At)
				}
				pass(100 * time.Millisecond)
			}
		})
	}
}

// A change does not move the due row of an expiry. The load after the early wake-up does.
func TestExpiryRowMovesLazily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newShard(t, 10*time.Second)
		first := in(10 * time.Second)
		e := put(t, s, "k", changedAt(now(), record("1")))
		pass(4 * time.Second)
		second := in(10 * time.Second)
		must(t, save(e, changedAt(now(), record("2"))))
		expectDue(t, s, Wake{first, "k"})
		pass(6 * time.Second)
		e, r := load(t, s, "k")
		must(t, e.Reindex(t.Context(), r, true))
		expectDue(t, s, Wake{second, "k"})
		if _, r := load(t, s, "k"); r.Expires(10*time.Second) != second {
			t.Errorf("after Reindex the record expires at %d, want %d", r.Expires(10*time.Second), second)
		}
	})
}

// Adding or shortening ExpireAfter reindexes all records, over more than one page. Lengthening it needs no loads.
func TestIndexExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = pageSize + 10
		d, s := newShard(t, 0)
		changed := now()
		for i := range n {
			put(t, s, fmt.Sprint(i), changedAt(changed, record("v")))
		}
		for i, step := range []struct {
			expire, wake time.Duration
			loads        int
		}{{time.Hour, time.Hour, n}, {time.Hour, time.Hour, 0}, {time.Minute, time.Minute, n}, {time.Hour, time.Minute, 0}} {
			s := declare(t, d, Kind{Name: "cart", Shards: 1, Expire: step.expire}).Shard(0, uint64(i+2))
			for _, want := range []int{step.loads, 0} {
				loads := 0
				done, err := s.IndexExpiry(t.Context(), func(keys []string) {
					for _, key := range keys {
						e, r := load(t, s, key)
						must(t, e.Reindex(t.Context(), r, true))
						loads++
					}
				})
				if err != nil || loads != want || done != (want == 0) {
					t.Fatalf("step %d: %d loads, want %d; done: %v, error: %v", i, loads, want, done, err)
				}
			}
			at := changed + step.wake.Microseconds()
			if list := due(t, s); len(list) != n || list[0].At != at || list[n-1].At != at {
				t.Fatalf("step %d: got due rows %v, want %d at %d", i, list, n, at)
			}
			checkIndex(t, d)
		}
	})
}

func TestStaleEntryCannotRestoreDeletedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, old := newShard(t, 0)
		e := put(t, old, "k", record("v", in(time.Hour)))
		next := old.space.Shard(0, 2)
		put(t, next, "k", Record{})
		if err := save(e, record("stale", in(time.Minute))); !errors.Is(err, ErrStale) {
			t.Errorf("save of the old holder: got %v, want ErrStale", err)
		}
		expect(t, next, "k", Record{})
		checkIndex(t, d)
	})
}

func TestNamesNeverShareRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		shards := map[string]*Shard{ // by key
			"draft:7": declare(t, d, Kind{Name: "order", Shards: 1}).Shard(0, 3),
			"7":       declare(t, d, Kind{Name: "order:draft", Shards: 1}).Shard(0, 2),
			"":        declareProcess(t, d, "order:draft:7").Shard(0, 1),
		}
		for key, s := range shards {
			expect(t, s, key, Record{})
			put(t, s, key, record(s.space.name))
		}
		for key, s := range shards {
			expect(t, s, key, record(s.space.name))
		}
	})
}
