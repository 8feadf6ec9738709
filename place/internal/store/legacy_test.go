// SPDX-License-Identifier: Apache-2.0

package store

import (
	"archive/zip"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestLegacyStoreRefusesStaleTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database := openDB(t)
		beforeUpgrade(t, database)
		d := openStore(t, database)
		space := declare(t, d, Kind{Name: "cart", Shards: 1})
		old, next := space.Shard(0, 5), space.Shard(0, 7)
		kept := record("kept", in(time.Hour))
		entries := map[string]*Entry{"kept": put(t, old, "kept", kept), "deleted": put(t, old, "deleted", record("v"))}
		entries["absent"], _ = load(t, old, "absent")
		put(t, next, "deleted", Record{})
		want := map[string]Record{"kept": kept, "deleted": {}, "absent": {}}
		for key, e := range entries {
			expect(t, next, key, want[key])
			for _, r := range []Record{record("stale"), {}} {
				if err := save(e, r); !errors.Is(err, ErrStale) {
					t.Errorf("save %q with an old token: got %v, want ErrStale", key, err)
				}
			}
			if _, _, err := old.Load(t.Context(), key); !errors.Is(err, ErrStale) {
				t.Errorf("load %q with an old token: got %v, want ErrStale", key, err)
			}
			expect(t, next, key, want[key])
		}
		if hints, err := next.Hints(t.Context()); err != nil || !slices.Equal(hints, []Wake{{kept.FirstReminder(), "kept"}}) {
			t.Errorf("hints: got %v, %v", hints, err)
		}
		expectDue(t, next)
		if rows := dump(t, d, tablesOf(d).shards); len(rows) != 0 {
			t.Errorf("rows by shard were written before the upgrade: %v", rows)
		}
	})
}

func TestHintFollowsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database := openDB(t)
		beforeUpgrade(t, database)
		s := declare(t, openStore(t, database), Kind{Name: "cart", Shards: 1}).Shard(0, 1)
		e, _ := load(t, s, "k")
		soon, late := in(time.Minute), in(time.Hour)
		for i, r := range []Record{record("1", late), record("2", late, soon), record("3", late), record("4"), record("5", soon), {}} {
			must(t, save(e, r))
			var want []Wake
			if at := r.FirstReminder(); at != 0 {
				want = []Wake{{at, "k"}}
			}
			if got, err := s.Hints(t.Context()); err != nil || !slices.Equal(got, want) {
				t.Errorf("save %d: got hints %v, %v, want %v", i, got, err, want)
			}
		}
	})
}

// The sample is a database of version 1 whose rows have token 5.
func TestTokensOfFirstBuildsAreRead(t *testing.T) {
	sample, err := zip.OpenReader("../../testdata/saved-states.zip")
	must(t, err)
	defer sample.Close()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, sample))
	space := declareProcess(t, openStore(t, openDir(t, dir)), "own")
	if _, _, err := space.Shard(0, 4).Load(t.Context(), ""); !errors.Is(err, ErrStale) {
		t.Errorf("load with token 4: got %v, want ErrStale", err)
	}
	expect(t, space.Shard(0, 5), "", Record{Exists: true, Version: 3, Data: []byte("sealed")})
}
