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

func TestHintFollowsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := declare(t, openStore(t, openDB(t)), Kind{Name: "cart", Shards: 1, Simple: mapStore{}}).Shard(0, 1)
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
	stale, _ := load(t, space.Shard(0, 4), "")
	if err := save(stale, record("stale")); !errors.Is(err, ErrStale) {
		t.Errorf("save with token 4: got %v, want ErrStale", err)
	}
	expect(t, space.Shard(0, 5), "", Record{Exists: true, Version: 3, Data: []byte("sealed")})
}
