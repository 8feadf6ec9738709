// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var carts = Kind{Name: "cart", Shards: 4}

// oldStore returns a store on a database that has not been upgraded. upgrade returns when the store has noticed.
func oldStore(t *testing.T) (d *DB, upgrade func()) {
	database := openDB(t)
	raise := beforeUpgrade(t, database)
	d = openStore(t, database)
	return d, func() { raise(); <-d.upgraded.c }
}

// fill stores n keys in the old table. Every third has a reminder, and every fifth was only read.
func fill(t *testing.T, s *Space, n int) map[string]Record {
	records := map[string]Record{}
	must(t, s.d.db.Update(t.Context(), func(tx *db.Tx) (err error) {
		for i := range n {
			key := fmt.Sprint("k", i)
			r := record(key)
			if i%5 == 0 {
				r = Record{}
			} else if i%3 == 0 {
				r = record(key, in(time.Hour)+int64(i))
				err = errors.Join(err, tablesOf(s.d).hints.Put(tx, hintKey(s.name, key), hintRow{r.FirstReminder(), 1}))
			}
			records[key] = r
			err = errors.Join(err, tablesOf(s.d).legacy.Put(tx, s.simpleName(key), legacyRow{1, r.Exists, r.Version, r.Data, r.Reminders, nil}))
		}
		return err
	}))
	return records
}

// fence does what the holders do when they notice the upgrade.
func (h holder) fence(t *testing.T) holder {
	t.Helper()
	for _, s := range h {
		_, err := s.Due(t.Context(), FirstWake, 1)
		must(t, err)
	}
	return h
}

func migrate(t *testing.T, s *Space) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var log strings.Builder
	s.Migrate(ctx, slog.New(slog.NewTextHandler(&log, nil)))
	if !s.Indexed() {
		t.Fatalf("the migration of %q did not finish:\n%.500s", s.name, log.String())
	}
}

// storedKeys lists the keys of a kind in the table of shards.
func storedKeys(t *testing.T, s *Space) map[string]bool {
	keys := map[string]bool{}
	for k := range dump(t, s.d, tablesOf(s.d).shards) {
		if k.Family == familyState && k.Space == s.shardID(0).space {
			keys[k.Name] = true
		}
	}
	return keys
}

// checkMigrated checks that the old tables are empty and that the kind has exactly the given records.
func checkMigrated(t *testing.T, h holder, want map[string]Record) {
	t.Helper()
	d := h[0].space.d
	if rows, hints := dump(t, d, tablesOf(d).legacy), dump(t, d, tablesOf(d).hints); len(rows)+len(hints) > 0 {
		t.Errorf("%d rows and %d hints are left in the old tables", len(rows), len(hints))
	}
	checkIndex(t, d)
	stored := storedKeys(t, h[0].space)
	for key, r := range want {
		expect(t, h.of(key), key, r)
		delete(stored, key)
	}
	if len(stored) > 0 {
		t.Errorf("unexpected keys: %v", stored)
	}
}

// Saved rows move, rows that were only read are dropped, and hints become due rows.
func TestMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		k := carts
		k.Expire = 24 * time.Hour
		space := declare(t, d, k)
		want := fill(t, space, 2*migrationBatch+10)
		h := hold(space, 2)
		var wakes []Wake
		for _, s := range h {
			hints, err := s.Hints(t.Context())
			must(t, err)
			wakes = append(wakes, hints...)
		}
		upgrade()
		upgraded := now()
		h.fence(t)
		migrate(t, space)
		checkMigrated(t, h, want)
		for key := range want {
			if _, r := load(t, h.of(key), key); r.Exists && len(r.Reminders) == 0 {
				wakes = append(wakes, Wake{max(r.Changed, upgraded) + k.Expire.Microseconds(), key}) // counted from the move
			}
		}
		for i, s := range h {
			want := slices.DeleteFunc(slices.Clone(wakes), func(w Wake) bool { return ShardOf(w.Key, len(h)) != i })
			slices.SortFunc(want, func(a, b Wake) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Key, b.Key)) })
			expectDue(t, s, want...)
		}
		if !declare(t, openStore(t, d.db), k).Indexed() {
			t.Error("a node that starts later does not know that the kind is migrated")
		}
	})
}

// No row moves until every shard has a fence. Entries that were loaded from the old table keep working.
func TestMigrationWaitsForAllHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		space := declare(t, d, carts)
		want := fill(t, space, 20)
		h := hold(space, 2)
		entries := map[string]*Entry{}
		for key := range want {
			entries[key], _ = load(t, h.of(key), key)
		}
		go space.Migrate(t.Context(), slog.New(slog.DiscardHandler))
		upgrade()
		h[1:].fence(t)
		pass(5 * pollInterval)
		if n := len(dump(t, d, tablesOf(d).legacy)); n != len(want) || space.Indexed() {
			t.Fatalf("%d of %d rows are left while a shard has no fence", n, len(want))
		}
		h.fence(t)
		<-space.Migrated()
		for key, e := range entries {
			want[key] = record("new", in(time.Minute))
			must(t, save(e, want[key]))
		}
		checkMigrated(t, h, want)
	})
}

// fuse is a context that is canceled by a later call of Deadline, which every transaction makes as it begins.
type fuse struct {
	context.Context
	left   atomic.Int64
	cancel func()
}

func (f *fuse) Deadline() (time.Time, bool) {
	if f.left.Add(-1) == 0 {
		f.cancel()
	}
	return f.Context.Deadline()
}

// The migration is interrupted later and later, and each time resumed by a restarted node. A backup from the middle is
// resumed in a new database.
func TestMigrationResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		space := declare(t, d, carts)
		want := fill(t, space, 3*migrationBatch)
		upgrade()
		h := hold(space, 2).fence(t)
		want["k1"], want["k98"], want["k99"] = record("changed"), record("changed", in(time.Minute)), Record{}
		for _, key := range []string{"k1", "k98", "k99"} {
			put(t, h.of(key), key, want[key])
		}
		var backup bytes.Buffer
		for calls := int64(1); !space.Indexed(); calls++ {
			space = declare(t, openStore(t, d.db), carts)
			f := &fuse{}
			f.Context, f.cancel = context.WithTimeout(t.Context(), time.Minute)
			f.left.Store(calls)
			space.Migrate(f, slog.New(slog.DiscardHandler))
			f.cancel()
			if f.left.Load() > 0 && !space.Indexed() {
				t.Fatal("the migration did not finish without an interruption")
			}
			old, moved := dump(t, d, tablesOf(d).legacy), storedKeys(t, space)
			for key, r := range want {
				if _, left := old[space.simpleName(key)]; r.Exists && left == moved[key] {
					t.Fatalf("interruption %d: key %q is in the old table: %v, in the new one: %v", calls, key, left, moved[key])
				}
			}
			if backup.Len() == 0 && len(old) > 0 && len(moved) > 2 {
				must(t, d.db.Backup(t.Context(), &backup))
			}
		}
		checkMigrated(t, hold(space, 3), want)

		if backup.Len() == 0 {
			t.Fatal("no interruption came in the middle of the migration")
		}
		restored := openDB(t)
		must(t, restored.Restore(t.Context(), &backup))
		space = declare(t, openStore(t, restored), carts)
		if space.Indexed() {
			t.Fatal("the restored kind counts as migrated")
		}
		h = hold(space, 4)
		expect(t, h.of("k97"), "k97", want["k97"]) // not moved yet
		migrate(t, space)
		checkMigrated(t, h, want)
	})
}

// Three nodes load, save and delete keys before, during and after the migration, which two of them run at once.
func TestMigrationUnderTraffic(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, dbs := openCluster(t, 3)
		upgrade := beforeUpgrade(t, dbs...)
		var spaces []*Space
		for _, d := range dbs {
			spaces = append(spaces, declare(t, openStore(t, d), carts))
			pass(pollInterval / 4) // the nodes notice each step at different times
		}
		const workers, keysEach = 8, 40
		want := fill(t, spaces[0], workers*keysEach)
		var h holder
		var work sync.WaitGroup
		for i := range carts.Shards {
			s := spaces[i%len(spaces)].Shard(i, 2)
			h = append(h, s)
			work.Go(func() {
				<-s.space.Upgraded()
				if _, err := s.Due(t.Context(), FirstWake, 1); err != nil {
					t.Error(err)
				}
			})
		}
		var mu sync.Mutex
		var stop atomic.Bool
		for w := range workers {
			work.Go(func() {
				rng := rand.New(rand.NewPCG(2, uint64(w)))
				for i := 0; !stop.Load(); i++ {
					key := fmt.Sprint("k", w*keysEach+rng.IntN(keysEach))
					mu.Lock()
					last := want[key]
					mu.Unlock()
					e, r, err := h.of(key).Load(t.Context(), key)
					if err != nil || !same(r, last) {
						t.Errorf("load %q: got %s, %v, want %s", key, describe(r), err, describe(last))
						return
					}
					for range rng.IntN(3) {
						pass(time.Duration(rng.IntN(60)) * time.Millisecond)
						last = []Record{{}, record(fmt.Sprint(i)), record(fmt.Sprint(i), in(time.Hour))}[rng.IntN(3)]
						if err := save(e, last); err != nil {
							t.Errorf("save %q: %v", key, err)
							return
						}
					}
					mu.Lock()
					want[key] = last
					mu.Unlock()
				}
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, s := range spaces[:2] {
			work.Go(func() { s.Migrate(ctx, slog.New(slog.DiscardHandler)) })
		}
		pass(pollInterval / 2)
		upgrade()
		for _, s := range spaces {
			select {
			case <-s.Migrated():
			case <-ctx.Done():
				t.Error("the migration did not finish")
			}
		}
		pass(pollInterval / 2)
		stop.Store(true)
		work.Wait()
		checkMigrated(t, h, want)
	})
}

// A holder that has not noticed the upgrade cannot write to the old table what its successor has moved or deleted.
func TestOldTableIsFencedByMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database := openDB(t)
		upgrade := beforeUpgrade(t, database)
		k := Kind{Name: "cart", Shards: 1}
		old := declare(t, openStore(t, database), k).Shard(0, 1)
		entries := []*Entry{put(t, old, "kept", record("v")), put(t, old, "deleted", record("v"))}
		upgrade() // the first store will not poll before the test is over
		next := declare(t, openStore(t, database), k).Shard(0, 2)
		expect(t, next, "kept", record("v"))
		put(t, next, "deleted", Record{})
		for _, e := range entries {
			if err := save(e, record("stale")); !errors.Is(err, ErrStale) {
				t.Errorf("save %q: got %v, want ErrStale", e.key, err)
			}
		}
		if _, _, err := old.Load(t.Context(), "deleted"); !errors.Is(err, ErrStale) {
			t.Errorf("load: got %v, want ErrStale", err)
		}
		migrate(t, next.space)
		checkMigrated(t, holder{next}, map[string]Record{"kept": record("v"), "deleted": {}})
	})
}

// Processes that shared a row each get a copy, whichever of them comes first, and are independent from then on.
func TestMigrationOfSharedNames(t *testing.T) {
	for mover := range 4 {
		synctest.Test(t, func(t *testing.T) {
			d, upgrade := oldStore(t)
			orders := hold(declare(t, d, Kind{Name: "order", Shards: 4}), 1)
			drafts := hold(declare(t, d, Kind{Name: "order:draft", Shards: 2}), 1)
			others := hold(declare(t, d, Kind{Name: "orders", Shards: 1}), 1)
			keys := []string{"draft:7", "7", ""}
			shards := []*Shard{orders.of(keys[0]), drafts.of(keys[1]), declareProcess(t, d, "order:draft:7").Shard(0, 1)}
			put(t, shards[0], keys[0], record("shared"))
			put(t, others[0], "7", record("other"))
			upgrade()
			if mover < len(shards) {
				expect(t, shards[mover], keys[mover], record("shared"))
			}
			migrate(t, orders.fence(t)[0].space)
			for i, s := range shards {
				expect(t, s, keys[i], record("shared"))
				put(t, s, keys[i], Record{})
			}
			migrate(t, drafts.fence(t)[0].space)
			if rows := dump(t, d, tablesOf(d).legacy); len(rows) != 1 || !rows["orders:7"].Saved {
				t.Errorf("old table: got %v, want only the row of another kind", rows)
			}
			for i, s := range shards {
				expect(t, s, keys[i], Record{})
			}
		})
	}
}

// A batch that is too large for one transaction is split.
func TestMigrationOfLargeRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		space := declare(t, d, Kind{Name: "cart", Shards: 1})
		want, h := fill(t, space, 10), hold(space, 1)
		for _, key := range []string{"k1", "k2", "k7"} {
			want[key] = record(strings.Repeat(key, 3<<19))
			put(t, h[0], key, want[key])
		}
		upgrade()
		h.fence(t)
		migrate(t, space)
		checkMigrated(t, h, want)
	})
}
