// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A stale holder's commit is not stored if it shares a transaction with a read that acquires the shard again.
func TestStaleCommitBeforeAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := dbBackend(t, openDB(t))
		old := b.rows(0, 0, 1)
		must(t, <-begin(old, row("k", "old"))) // has the fence; its first read acquires again
		next := b.rows(0, 0, 2)
		must(t, <-begin(next, row("k", "acknowledged")))
		resume := make(chan struct{})
		b.rows(0, 1, 1).Commit([]Row{row("x", "v")}, func(error) { <-resume }) // stalls the lane
		synctest.Wait()
		result := begin(old, row("k", "stale"))
		go func() { _, _, _ = old.Get(t.Context(), stateKey("other")) }()
		synctest.Wait()
		close(resume)
		if err := <-result; !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
		expectRow(t, next, "k", "acknowledged")
	})
}

// A holder that was fenced in the old table stays fenced after the upgrade.
func TestStaleHolderAcrossUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		space := declareProcess(t, d, "till")
		e := put(t, space.Shard(0, 1), "", record("old"))
		next := space.Shard(0, 2)
		put(t, next, "", record("acknowledged"))
		upgrade()
		if err := save(e, record("stale")); !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
		expect(t, next, "", record("acknowledged"))
	})
}

// A reminder of kind "order:draft" does not also wake an entity of kind "order".
func TestSharedNameKeepsOneReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		orders := hold(declare(t, d, Kind{Name: "order", Shards: 1}), 1)
		drafts := hold(declare(t, d, Kind{Name: "order:draft", Shards: 1}), 1)
		at := in(time.Hour)
		put(t, drafts[0], "7", record("v", at))
		upgrade()
		migrate(t, drafts.fence(t)[0].space)
		expectDue(t, drafts[0], Wake{at, "7"})
		expectDue(t, orders[0])
	})
}

// The migration of kind "order" keeps the state of a singleton "order:main" that only other nodes declare.
func TestMigrationKeepsProcessOfOtherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		orders := hold(declare(t, d, Kind{Name: "order", Shards: 1}), 1)
		single := declareProcess(t, openStore(t, d.db), "order:main")
		put(t, single.Shard(0, 1), "", record("v"))
		upgrade()
		migrate(t, orders.fence(t)[0].space)
		expect(t, single.Shard(0, 2), "", record("v"))
	})
}

// A valid holder can save although the migration of another kind has moved its row before it noticed the upgrade.
func TestSaveAfterMoveByOtherKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database := openDB(t)
		upgrade := beforeUpgrade(t, database)
		drafts := declare(t, openStore(t, database), Kind{Name: "order:draft", Shards: 1}).Shard(0, 1)
		e := put(t, drafts, "7", record("1"))
		upgrade()
		migrate(t, hold(declare(t, openStore(t, database), Kind{Name: "order", Shards: 1}), 1).fence(t)[0].space)
		must(t, save(e, record("2")))
	})
}

type mapStore map[string]Record

func (m mapStore) Load(_ context.Context, key string, _ uint64) (Record, error) { return m[key], nil }

func (m mapStore) Save(_ context.Context, key string, _ uint64, r Record) error {
	m[key] = r
	return nil
}

// The migration leaves the hints of a kind in a user's store alone.
func TestMigrationKeepsHintsOfUserStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		orders := declare(t, d, Kind{Name: "order", Shards: 1, Simple: mapStore{}}).Shard(0, 1)
		drafts := hold(declare(t, d, Kind{Name: "order:draft", Shards: 1}), 1)
		put(t, orders, "draft:7", record("v", in(time.Hour)))
		put(t, drafts[0], "7", record("v"))
		upgrade()
		migrate(t, drafts.fence(t)[0].space)
		if hints, err := orders.Hints(t.Context()); err != nil || len(hints) != 1 {
			t.Errorf("got hints %v, %v, want one", hints, err)
		}
	})
}

// Two copies of a shared row of 3 MiB can be moved to one group.
func TestMigrationOfLargeSharedRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, upgrade := oldStore(t)
		declare(t, d, Kind{Name: "order", Shards: 64})
		h := hold(declare(t, d, Kind{Name: "order:draft", Shards: 64}), 1)
		key := "k"
		for ShardOf(key, 8) != ShardOf("draft:"+key, 8) {
			key += "k"
		}
		r := record(strings.Repeat("x", 3<<20))
		put(t, h.of(key), key, r)
		upgrade()
		expect(t, h.of(key), key, r)
	})
}
