// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// pageOf is what a scan of the filter reads from a shard with these keys.
func pageOf(stored map[string]bool, from Key) (page []Row) {
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if len(page) < filterPageRows && (key > from.Name || key == from.Name && from.Sub == "") {
			page = append(page, row(key, ""))
		}
	}
	return page
}

// Commits are applied and end at different times, and so do the pages of the scan. Keys come and go.
func TestKeyFilterNeverDeniesARecord(t *testing.T) {
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		var f keyFilter
		stored := map[string]bool{}
		var ended, applied []string
		for i := range random.IntN(2 * minFilterKeys) {
			ended = append(ended, fmt.Sprint("old", i))
			stored[ended[i]] = true
		}
		var deliver func() // the page that has been read
		denied, rounds := 0, map[*filterRound]bool{}
		for range 30_000 {
			key := fmt.Sprint(random.Uint64())
			switch step := random.IntN(20); {
			case step < 2:
				stored[key], applied = true, append(applied, key)
			case step < 4 && len(applied) > 0:
				f.committed([]Row{row(applied[0], "")})
				ended, applied = append(ended, applied[0]), applied[1:]
			case step == 4 && len(ended) > 0:
				f.committed([]Row{removal(ended[0])})
				delete(stored, ended[0])
				ended = ended[1:]
			case step == 5 && deliver != nil:
				deliver()
				deliver = nil
			case f.lacks(key):
				denied++
			default:
				round, from := f.missed()
				if round == nil {
					break
				}
				rounds[round] = true
				page, err := pageOf(stored, from), error(nil)
				if random.IntN(10) == 0 {
					page, err = nil, errors.New("no quorum")
				}
				deliver = func() { f.scanned(round, page, err) }
			}
			if len(ended) > 0 {
				if key := ended[random.IntN(len(ended))]; f.lacks(key) {
					t.Fatalf("seed %d: the filter denies %s", seed, key)
				}
			}
		}
		if denied < 15_000 || len(rounds) < 2 {
			t.Errorf("seed %d: the filter has answered %d lookups, in %d rounds", seed, denied, len(rounds))
		}
	}
}

// The memory depends on the keys that exist, not on those that ever did.
func TestKeyFilterStaysSmallWhileKeysComeAndGo(t *testing.T) {
	var f keyFilter
	for i := range 100 * minFilterKeys {
		if round, _ := f.missed(); round != nil {
			f.scanned(round, nil, nil)
		}
		f.committed([]Row{row(fmt.Sprint(i), ""), removal(fmt.Sprint(i))})
	}
	if capacity := len(f.current.words) * keysPerWord; capacity != minFilterKeys {
		t.Errorf("the capacity is %d", capacity)
	}
}

func TestKeyFilterGivesUpOnAHugeShard(t *testing.T) {
	var f keyFilter
	for scanned := 0; !f.tooLarge; {
		if scanned > 2*maxFilterKeys {
			t.Fatalf("it has scanned %d keys", scanned)
		}
		round, _ := f.missed()
		if round == nil {
			continue
		}
		page := make([]Row, filterPageRows)
		for i := range page {
			page[i].Key = stateKey(fmt.Sprint(scanned + i))
		}
		scanned += len(page)
		f.scanned(round, page, nil)
	}
	if round, _ := f.missed(); round != nil || f.current != nil || f.lacks("any") {
		t.Error("it still has a filter")
	}
}

// A new holder finds the records of its predecessor, large ones too, and its own, once its filter answers.
func TestHolderFindsRecordsBehindItsFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := dbBackend(t, openDB(t))
		want := map[string]string{"": "no name", "large": strings.Repeat("x", 3*filterPageBytes), "\xff\x00": "binary"}
		for i := range 3 * filterPageRows {
			want[fmt.Sprint("old", i)] = "v"
		}
		var writes []Row
		for key, value := range want {
			writes = append(writes, row(key, value))
		}
		must(t, <-begin(b.rows(0, 0, 1), writes...))

		holder, denied := b.rows(0, 0, 2).(*dbRows), 0
		for i := range 1000 {
			key := fmt.Sprint("new", i)
			if holder.keys.lacks(key) {
				denied++
			}
			expectRow(t, holder, key, absent)
			want[key] = "w"
			must(t, <-begin(holder, row(key, "w")))
		}
		if denied < 400 {
			t.Errorf("the filter has answered %d lookups", denied)
		}
		for key, value := range want {
			expectRow(t, holder, key, value)
		}
	})
}

// A late commit of an earlier holder with the same token takes the fence. The holder notices that at its next commit.
func TestFilterStartsOverWhenTheFenceHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := dbBackend(t, openDB(t))
		holder := b.rows(0, 0, 1).(*dbRows)
		for !holder.keys.lacks("late") {
			expectRow(t, holder, "late", absent)
			synctest.Wait()
		}
		must(t, <-begin(b.rows(0, 0, 1), row("late", "v")))
		must(t, <-begin(holder, row("other", "v")))
		expectRow(t, holder, "late", "v")
	})
}
