// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db"
)

var carts = Kind{Name: "cart", Shards: 4}

// oldStore returns a store whose tables are open, for putOld.
func oldStore(t *testing.T, database *db.DB) *DB {
	d := openStore(t, database)
	must(t, d.openStates(t.Context()))
	return d
}

// putOld stores a record as a database of version 1 has it. key is "" for a single process.
func putOld(t *testing.T, d *DB, name, key string, token uint64, r Record) {
	t.Helper()
	must(t, d.db.Update(t.Context(), func(tx *db.Tx) error { return writeOld(tx, d, name, key, token, r) }))
}

func writeOld(tx *db.Tx, d *DB, name, key string, token uint64, r Record) (err error) {
	if at := r.FirstReminder(); at != 0 && key != "" {
		err = tablesOf(d).hints.Put(tx, hintKey(name, key), hintRow{at, token})
	}
	if key != "" {
		name += ":" + key
	}
	return errors.Join(err, tablesOf(d).legacy.Put(tx, name, legacyRow{token, r.Exists, r.Version, r.Data, r.Reminders, nil}))
}

// fill stores n keys in the old table. Every third has a reminder, and every fifth was only read.
func fill(t *testing.T, d *DB, kind string, n int) map[string]Record {
	records := map[string]Record{}
	must(t, d.db.Update(t.Context(), func(tx *db.Tx) (err error) {
		for i := range n {
			key := fmt.Sprint("k", i)
			r := record(key)
			if i%5 == 0 {
				r = Record{}
			} else if i%3 == 0 {
				r = record(key, in(time.Hour)+int64(i))
			}
			records[key] = r
			err = errors.Join(err, writeOld(tx, d, kind, key, 1, r))
		}
		return err
	}))
	return records
}

var noLog = slog.New(slog.DiscardHandler)

func migrate(t *testing.T, s *Space) {
	t.Helper()
	must(t, s.Migrate(t.Context(), noLog))
}

// startLater starts the kind of s on a node whose clock is d ahead, and waits for what that does in the background.
func startLater(t *testing.T, s *Space, d time.Duration) {
	t.Helper()
	later := openStore(t, s.d.db)
	later.clock.SetOffset(d)
	migrate(t, declare(t, later, Kind{Name: s.name, Shards: s.shards, Expire: s.expire}))
	pass(time.Minute)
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

// checkMigrated checks that the kind has exactly the given records, and that the old tables are emptied in the end.
func checkMigrated(t *testing.T, h holder, want map[string]Record) {
	t.Helper()
	d := h[0].space.d
	startLater(t, h[0].space, originalsLifetime-time.Second)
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
		d := oldStore(t, openDB(t))
		want := fill(t, d, "cart", 2*migrationBatch+10)
		k := carts
		k.Expire = 24 * time.Hour
		space := declare(t, d, k)
		began := now()
		migrate(t, space)
		h := hold(space, 2)
		var wakes []Wake
		for key, old := range want {
			_, r := load(t, h.of(key), key)
			if at := old.FirstReminder(); at != 0 {
				wakes = append(wakes, Wake{at, key})
			} else if old.Exists {
				wakes = append(wakes, Wake{max(r.Changed, began) + k.Expire.Microseconds(), key}) // counted from the move
			}
		}
		for i, s := range h {
			want := slices.DeleteFunc(slices.Clone(wakes), func(w Wake) bool { return ShardOf(w.Key, len(h)) != i })
			slices.SortFunc(want, func(a, b Wake) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Key, b.Key)) })
			expectDue(t, s, want...)
		}
		if !declare(t, openStore(t, d.db), k).recorded.Migrated {
			t.Error("a node that starts later does not know that the kind is migrated")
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
		d := oldStore(t, openDB(t))
		want := fill(t, d, "cart", 3*migrationBatch)
		var backup bytes.Buffer
		var space *Space
		for calls := int64(1); ; calls++ {
			space = declare(t, openStore(t, d.db), carts)
			f := &fuse{}
			f.Context, f.cancel = context.WithTimeout(t.Context(), time.Minute)
			f.left.Store(calls)
			err := space.Migrate(f, noLog)
			f.cancel()
			if err == nil {
				break
			}
			if f.left.Load() > 0 {
				t.Fatal("the migration failed without an interruption:", err)
			}
			old, moved, left := dump(t, d, tablesOf(d).legacy), storedKeys(t, space), 0
			for key, r := range want {
				row := old[space.simpleName(key)]
				if r.Exists && (!row.Saved || len(row.Copied) > 0 != moved[key]) {
					t.Fatalf("interruption %d: key %q has the original %+v, and a copy: %v", calls, key, row, moved[key])
				}
				if r.Exists && !moved[key] {
					left++
				}
			}
			if backup.Len() == 0 && left > 0 && len(moved) > 0 {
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
		migrate(t, space)
		checkMigrated(t, hold(space, 4), want)
	})
}

// Three nodes start together, and one of them dies meanwhile.
func TestMigrationOnSeveralNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, dbs := openCluster(t, 3)
		want := fill(t, oldStore(t, dbs[0]), "cart", 4*migrationBatch)
		var spaces []*Space
		for _, d := range dbs {
			spaces = append(spaces, declare(t, openStore(t, d), carts))
		}
		dying, die := context.WithCancel(t.Context())
		var work sync.WaitGroup
		work.Go(func() {
			if spaces[0].Migrate(dying, noLog) == nil {
				t.Error("the migration had finished before the node died")
			}
		})
		for _, s := range spaces[1:] {
			work.Go(func() {
				if err := s.Migrate(t.Context(), noLog); err != nil {
					t.Error(err)
				}
			})
		}
		pass(100 * time.Millisecond)
		sim.Kill(nodeName(0))
		die()
		work.Wait()
		h := hold(spaces[1], 2)
		for key, r := range want {
			expect(t, h.of(key), key, r)
		}
	})
}

// A node that is slow to migrate does not undo what a holder has saved or deleted since.
func TestLateMigrationChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		want := fill(t, d, "cart", 10)
		space, late := declare(t, d, carts), declare(t, openStore(t, d.db), carts)
		migrate(t, space)
		h := hold(space, 2)
		want["k1"], want["k2"], want["k3"] = record("changed"), Record{}, Record{}
		for _, key := range []string{"k1", "k2", "k3"} {
			put(t, h.of(key), key, want[key])
		}
		migrate(t, late)
		checkMigrated(t, h, want)
	})
}

// A holder that the old table refused is still refused.
func TestMigrationKeepsFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		putOld(t, d, "cart", "k", 5, record("v"))
		space := declare(t, d, Kind{Name: "cart", Shards: 1})
		migrate(t, space)
		if _, _, err := space.Shard(0, 4).Load(t.Context(), "k"); !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
		expect(t, space.Shard(0, 5), "k", record("v"))
	})
}

// Processes that shared a row each get a copy, and are independent from then on. That holds whichever comes first, and
// also if the others are declared only by nodes that start days later.
func TestMigrationOfSharedNames(t *testing.T) {
	for first := range 3 {
		synctest.Test(t, func(t *testing.T) {
			d := oldStore(t, openDB(t))
			putOld(t, d, "order", "draft:7", 1, record("shared"))
			putOld(t, d, "orders", "7", 1, record("other"))
			keys := []string{"draft:7", "7", ""}
			kind := func(name, key string) *Shard {
				space := declare(t, openStore(t, d.db), Kind{Name: name, Shards: 4})
				migrate(t, space)
				return hold(space, 1).of(key)
			}
			starts := []func() *Shard{
				func() *Shard { return kind("order", keys[0]) },
				func() *Shard { return kind("order:draft", keys[1]) },
				func() *Shard { return declareProcess(t, openStore(t, d.db), "order:draft:7").Shard(0, 1) },
			}
			shards := make([]*Shard, len(starts))
			for n := range starts {
				i := (first + n) % len(starts)
				shards[i] = starts[i]()
				expect(t, shards[i], keys[i], record("shared"))
				put(t, shards[i], keys[i], Record{})
				if keys[i] != "" {
					startLater(t, shards[i].space, originalsLifetime-time.Hour)
				}
			}
			for range 2 { // with the original, and without
				for i, s := range shards {
					expect(t, s, keys[i], Record{})
				}
				startLater(t, shards[0].space, originalsLifetime)
			}
			if rows := dump(t, d, tablesOf(d).legacy); len(rows) != 1 || !rows["orders:7"].Saved {
				t.Errorf("old table: got %v, want only the row of another kind", rows)
			}
		})
	}
}

// A reminder of kind "order:draft" does not also wake an entity of kind "order", which is migrated before the former
// has been declared.
func TestSharedNameKeepsOneReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, at := oldStore(t, openDB(t)), in(time.Hour)
		putOld(t, d, "order:draft", "7", 1, record("v", at))
		for _, kind := range []struct {
			name string
			due  []Wake
		}{{"order", nil}, {"order:draft", []Wake{{at, "7"}}}} {
			space := declare(t, d, Kind{Name: kind.name, Shards: 1})
			migrate(t, space)
			expectDue(t, space.Shard(0, 1), kind.due...)
		}
	})
}

// The migration leaves the hints of a kind in a user's store alone.
func TestMigrationKeepsHintsOfUserStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		orders := declare(t, d, Kind{Name: "order", Shards: 1, Simple: mapStore{}}).Shard(0, 1)
		put(t, orders, "draft:7", record("v", in(time.Hour)))
		putOld(t, d, "order:draft", "7", 1, record("v"))
		migrate(t, declare(t, d, Kind{Name: "order:draft", Shards: 1}))
		if hints, err := orders.Hints(t.Context()); err != nil || len(hints) != 1 {
			t.Errorf("got hints %v, %v, want one", hints, err)
		}
	})
}

// A batch that is too large for one transaction is split. With so many keys, some originals are in the Raft group of
// their copies, where the two do not fit into one entry.
func TestMigrationOfLargeRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		want := fill(t, d, "cart", 10)
		for i := range 24 {
			key := fmt.Sprint("large", i)
			want[key] = record(strings.Repeat("x", 3<<20))
			putOld(t, d, "cart", key, 1, want[key])
		}
		space := declare(t, d, Kind{Name: "cart", Shards: 1})
		migrate(t, space)
		if n := len(dump(t, d, tablesOf(d).legacy)); n >= 8+24 {
			t.Errorf("all %d originals were kept: none was in the group of its copy", n)
		}
		checkMigrated(t, hold(space, 1), want)
	})
}

// Each start is cut off long before it could read all rows, as by a startup probe.
func TestMigrationFinishesInShortAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dbs := openCluster(t, 3)
		d := oldStore(t, dbs[0])
		want := fill(t, d, "cart", 20*migrationBatch)
		for attempt := 1; ; attempt++ {
			space := declare(t, d, carts)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			err := space.Migrate(ctx, noLog)
			cancel()
			switch {
			case err != nil && attempt == 40:
				t.Fatal("the migration has not finished:", err)
			case err != nil:
				pass(5 * time.Second)
				continue
			case attempt < 3:
				t.Errorf("the migration needed only %d attempts", attempt)
			}
			if got := len(storedKeys(t, space)); got != len(want)*4/5 {
				t.Errorf("%d keys were copied, want %d", got, len(want)*4/5)
			}
			return
		}
	})
}

// A singleton keeps its reminders, although a kind has copied its row first.
func TestSharedNameKeepsRemindersOfProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, r := oldStore(t, openDB(t)), record("v", in(time.Hour))
		putOld(t, d, "order:main", "", 1, r)
		orders, single := declare(t, d, Kind{Name: "order", Shards: 1}), declareProcess(t, d, "order:main")
		migrate(t, orders)
		expect(t, single.Shard(0, 2), "", r)
		expectDue(t, orders.Shard(0, 2))
	})
}

// A state that has grown until the old table refused it is migrated too.
func TestMigrationOfLargestRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		var r Record
		for size := 4 << 20; ; size -= 32 {
			r = record(strings.Repeat("x", size), in(time.Hour))
			err := d.db.Update(t.Context(), func(tx *db.Tx) error { return writeOld(tx, d, "cart", "k", 1, r) })
			if !errors.Is(err, db.ErrTooLarge) {
				must(t, err)
				break
			}
		}
		space := declare(t, d, Kind{Name: "cart", Shards: 1})
		migrate(t, space)
		checkMigrated(t, hold(space, 2), map[string]Record{"k": r})
	})
}
