// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

// TestBackfillReadsAllPages has one record that lacks its entry, behind a page of records that have theirs.
func TestBackfillReadsAllPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const index = "city:string"
		space := declare(t, openStore(t, openDB(t)), Kind{Name: "cart", Shards: 1, Indexes: []string{index}})
		s := space.Shard(0, 1)
		indexed := record("v")
		indexed.Index = []IndexEntry{{Index: index, Listed: true, Value: "Lima"}}
		for i := range pageSize {
			put(t, s, fmt.Sprint("k", i), indexed)
		}
		backfill := func(want ...string) {
			t.Helper()
			var loaded []string
			outdated := func(r Record) bool { return !r.Evaluated(s.space.indexes) }
			_, err := s.Backfill(t.Context(), outdated, func(keys []string) { loaded = append(loaded, keys...) })
			must(t, err)
			page, err := space.List(t.Context(), Query{Index: index})
			must(t, err)
			if !slices.Equal(loaded, want) || page.Incomplete != len(want) {
				t.Fatalf("loaded %q, want %q; %d shards are incomplete", loaded, want, page.Incomplete)
			}
		}
		put(t, s, "last", record("v"))
		backfill("last")
		put(t, s, "last", indexed)
		backfill()
	})
}
