// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
)

func expectBackup(t *testing.T, s *Space, want map[string]Record) {
	t.Helper()
	var b bytes.Buffer
	must(t, s.d.db.Backup(t.Context(), &b))
	counts, err := BackupKinds(bytes.NewReader(b.Bytes()))
	must(t, err)
	n, last := 0, ""
	must(t, ReadBackup(&b, s.name, nil, func(got BackedUp) bool {
		if got.Err != nil || got.Key <= last || !same(got.Record, want[got.Key]) {
			t.Errorf("key %q after %q: %s, %v", got.Key, last, describe(got.Record), got.Err)
		}
		n, last = n+1, got.Key
		return true
	}))
	if n != len(want) || counts[s.name] != n {
		t.Errorf("read %d records and counted %v, want %d", n, counts, len(want))
	}
}

func TestReadBackupDuringMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := oldStore(t, openDB(t))
		want := fill(t, d, "cart", 20)
		s := declare(t, d, carts)
		maps.DeleteFunc(want, func(_ string, r Record) bool { return !r.Exists })
		expectBackup(t, s, want)
		must(t, s.adopt(t.Context(), []string{"cart:k1", "cart:k2"}, keepOriginal))
		expectBackup(t, s, want)
		migrate(t, s)
		want["k1"] = record("new")
		put(t, hold(s, 2).of("k1"), "k1", want["k1"])
		expectBackup(t, s, want)
	})
}

func TestReadBackupDuringSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := declare(t, openStore(t, openDB(t)), Kind{Name: "cart", Shards: 1})
		want, round := map[string]Record{}, 0
		change := func(shards int) { // all keys, and delete a different one each time
			round++
			for i := range 12 {
				key := fmt.Sprint("k", i)
				want[key] = record(fmt.Sprint(round))
				if i == round {
					delete(want, key)
				}
				writes, err := want[key].writes(key, 0, nil)
				must(t, err)
				rows := s.d.rows(s.partID(PartOf(key, shards)), 1, true)
				must(t, await(t.Context(), func(done func(error)) { rows.Commit(writes, done) }))
			}
			expectBackup(t, s, want)
		}
		for _, shards := range []int{1, 2} {
			step := func(do func(*Split) error) {
				for i := range shards {
					must(t, do(s.Split(Part{i, shards}, 2*shards, 1)))
					expectBackup(t, s, want)
				}
			}
			change(shards)
			step(func(sp *Split) error { return sp.Copy(t.Context()) })
			change(shards)
			step(func(sp *Split) error { return sp.Finish(t.Context()) })
			change(2 * shards)
			step(func(sp *Split) error { return sp.Drop(t.Context()) })
		}
	})
}
