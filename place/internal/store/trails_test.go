// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const century = 100 * 365 * 24 * time.Hour

func perpetualTrail(id string) Receipt {
	return Receipt{ID: TrailPrefix + id, Expires: in(century), Outcome: []byte{1}}
}

func TestPerpetualTrailGetsNoHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
		s, _ := takeOver(t, space, 1)
		e, _ := load(t, s, "key")
		if s.MayHaveTrails() {
			t.Error("an empty shard may have trails")
		}
		must(t, e.PutReceipts(t.Context(), []Receipt{perpetualTrail("1")}))
		expectRows(t, space, familyTTL, 1) // ttlMark
		if !s.MayHaveTrails() {
			t.Error("the holder has overlooked its own trail")
		}

		commitRows(t, space.Shard(0, 2)) // of a release without hints
		s, _ = takeOver(t, space, 3)
		must(t, s.ExpireReceipts(t.Context()))
		expectRows(t, space, familyTTL, 1)
		if !s.MayHaveTrails() {
			t.Error("the holder has overlooked an inherited trail")
		}
		e, _ = load(t, s, "key")
		must(t, e.PutReceipts(t.Context(), []Receipt{{ID: TrailPrefix + "1"}}))
		expectRows(t, space, familyReceipt, 0)
	})
}

func TestHintsOfTrailsAreSweptInEachTenure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
		for i, pages := range []int{trailHintPages + 1, 1} {
			old := space.Shard(0, uint64(2*i+1))
			for page := range pages {
				var hints []Row
				for n := range sweepPage {
					hints = append(hints, ttlRow(receiptKey("key", fmt.Sprint(TrailPrefix, page, ".", n)), in(century)))
				}
				commitRows(t, old, hints...)
			}
			commitRows(t, old, ttlRow(receiptKey("key", fmt.Sprint("k", i)), in(century)))

			s, _ := takeOver(t, space, uint64(2*i+2))
			sweeps := 0
			for ; s.ReceiptsDue(); sweeps++ {
				must(t, s.ExpireReceipts(t.Context()))
			}
			expectRows(t, space, familyTTL, i+1)
			if want := 1 + pages/trailHintPages; sweeps != want {
				t.Errorf("%d pages took %d sweeps, want %d", pages, sweeps, want)
			}
		}
	})
}

func TestTrailIsDroppedAtEachStepOfSplit(t *testing.T) {
	for before := range 5 {
		synctest.Test(t, func(t *testing.T) {
			d := openStore(t, openDB(t))
			space := declare(t, d, Kind{Name: "k", Shards: 1})
			s, _ := takeOver(t, space, 1)
			e, _ := load(t, s, "key")
			trail := perpetualTrail("1")
			must(t, errors.Join(e.PutReceipts(t.Context(), []Receipt{trail}), d.Raise(t.Context(), "k", 4)))
			split := space.Split(s.part, 4, 1)
			post := Item{To: "k", Key: "key", ToSpace: s.Address().Space, ToSlot: s.Address().Slot}
			for i, step := range []func() error{
				func() error { return split.Copy(t.Context()) },
				func() error {
					return errors.Join(split.setFence(t.Context(), sealedToken), split.replay(t.Context(), true))
				},
				func() error { return split.Finish(t.Context()) },
				func() error { return split.Drop(t.Context()) },
				func() error { return nil },
			} {
				if i == before {
					must(t, d.DropTrail(t.Context(), post, trail.ID))
				}
				must(t, step())
			}
			expectRows(t, space, familyReceipt, 0)
			expectRows(t, space, familyJournal, 0)
		})
	}
}

func TestMarksThatSplitLeavesAreSwept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		space := declare(t, d, Kind{Name: "from", Shards: 1})
		s := space.Shard(0, 1)
		signal := func(label string, n uint64) Queued {
			item := Item{From: "from:ann", To: "to", Key: "run", Label: label}
			return item.Ready(NewSeq(1, uint64(time.Now().UnixNano())+n))
		}
		delivered, waiting := signal("delivered", 0), signal("waiting", 1)
		commitRows(t, s, waiting.appendWrites(delivered.appendWrites(nil, s.id()), s.id())...)
		split := space.Split(s.part, 4, 1)
		must(t, errors.Join(split.Copy(t.Context()), split.Finish(t.Context()), split.Drop(t.Context())))
		next := space.ShardFor(PartOf("ann", 4), 2)
		commitRows(t, next, deletions(next.RowsOf(delivered))...)

		pass(2 * time.Minute)
		must(t, d.SweepMarks(t.Context(), time.Minute))
		var labels []string
		for k := range dump(t, d, tablesOf(d).shards) {
			if strings.HasPrefix(k.Space, familyTransit) {
				labels = append(labels, k.Sub)
			}
		}
		if len(labels) != 1 || labels[0] != waiting.Label {
			t.Errorf("got the marks %q, want only that of the waiting post", labels)
		}
	})
}
