// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// countedRows counts the rows that scans return.
type countedRows struct {
	Rows
	scanned int
}

func (r *countedRows) Scan(ctx context.Context, from Key, limit int) ([]Row, error) {
	rows, err := r.Rows.Scan(ctx, from, limit)
	r.scanned += len(rows)
	return rows, err
}

func takeOver(t *testing.T, space *Space, token uint64) (*Shard, *countedRows) {
	s := space.Shard(0, token)
	must(t, s.LoadExpiry(t.Context()))
	rows := &countedRows{Rows: s.rows}
	s.rows = rows
	pass(time.Second)
	return s, rows
}

func commitRows(t *testing.T, s *Shard, writes ...Row) {
	t.Helper()
	rows, err := s.Rows()
	must(t, err)
	must(t, await(t.Context(), func(done func(error)) { rows.Commit(writes, done) }))
}

func expectRows(t *testing.T, space *Space, family string, want int) {
	t.Helper()
	got := 0
	for k := range dump(t, space.d, tablesOf(space.d).shards) {
		if k.Family == family {
			got++
		}
	}
	if got != want {
		t.Fatalf("%d rows of the family %s, want %d", got, family, want)
	}
}

func receipt(id string, ttl time.Duration) Receipt {
	return Receipt{ID: id, Expires: in(ttl), Digest: "digest", Detail: "detail", Outcome: []byte("v")}
}

func TestSweepReadsOnlyExpiredReceipts(t *testing.T) {
	for _, lasting := range []int{100, 1000} {
		synctest.Test(t, func(t *testing.T) {
			space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
			s, _ := takeOver(t, space, 1)
			e, _ := load(t, s, "key")
			list := []Receipt{receipt("brief", time.Minute), receipt("0", time.Minute)} // the second is renewed
			for i := range lasting {
				list = append(list, receipt(fmt.Sprint(i), 3*time.Minute))
			}
			must(t, e.PutReceipts(t.Context(), list))

			takeOver(t, space, 2)
			s, rows := takeOver(t, space, 3)
			if s.ReceiptsDue() {
				t.Error("receipts are due before any has expired")
			}
			pass(2 * time.Minute)
			must(t, s.ExpireReceipts(t.Context()))
			expectRows(t, space, familyReceipt, 2*lasting)
			if rows.scanned != firstSweepPage {
				t.Errorf("next to %d receipts, the sweep read %d rows", lasting, rows.scanned)
			}
			pass(2 * time.Minute)
			must(t, s.ExpireReceipts(t.Context()))
			expectRows(t, space, familyReceipt, 0)
			expectRows(t, space, familyTTL, 1)
		})
	}
}

func TestReceiptsOfAnEarlierReleaseExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
		s, _ := takeOver(t, space, 1)
		e, _ := load(t, s, "key")
		must(t, e.PutReceipts(t.Context(), []Receipt{receipt("before the rollback", time.Minute)}))
		unhinted := Row{Key: receiptKey("key", "old"), Value: receipt("old", time.Minute).encode()}
		commitRows(t, space.Shard(0, 2), withDetails([]Row{unhinted})...)

		s, _ = takeOver(t, space, 3)
		must(t, s.ExpireReceipts(t.Context()))
		expectRows(t, space, familyReceipt, 4)
		pass(2 * time.Minute)
		must(t, s.ExpireReceipts(t.Context()))
		expectRows(t, space, familyReceipt, 0)
	})
}

func TestSweptInboxStillKnowsItsPosts(t *testing.T) {
	for _, splits := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := openStore(t, openDB(t))
			senders, space := declare(t, d, Kind{Name: "from", Shards: 3}), declare(t, d, Kind{Name: "to", Shards: 1})
			sender, s := hold(senders, 1).of("ann"), space.Shard(0, 1)
			began := uint64(time.Now().UnixNano())
			post := func(n uint64) Delivery { return Delivery{sender.Address().Stream(), NewSeq(1, began+n)} }

			// The sender still has the last post that has arrived, and the one after it.
			const arrived = 10
			e, _ := load(t, s, "key")
			for n := range uint64(arrived) {
				_, err := s.Delivered(t.Context(), post(n), post(n).Seq)
				must(t, err)
				changes := Changes{Delivered: []Delivery{post(n)}}
				must(t, await(t.Context(), func(done func(error)) { e.SaveWith(record("x"), changes, done) }))
			}
			item := Item{From: "from:ann", To: "to"}
			commitRows(t, sender, item.Ready(post(arrived-1).Seq).write(), item.Ready(post(arrived).Seq).write())
			if splits {
				split := senders.Split(sender.part, 12, 1)
				must(t, errors.Join(split.Copy(t.Context()), split.Finish(t.Context()), split.Drop(t.Context())))
			}

			pass(2 * time.Minute)
			must(t, s.SweepInbox(t.Context(), time.Minute))
			expectRows(t, space, familyInbox, 2) // with forgottenRow
			for _, s := range []*Shard{s, space.Shard(0, 2)} {
				for n := range uint64(arrived + 1) {
					isNew := s.IsNew(post(n), "")
					got, err := s.Delivered(t.Context(), post(n), "")
					must(t, err)
					if want := n < arrived; got != want || isNew && want {
						t.Errorf("post %d: delivered %v, new %v", n, got, isNew)
					}
				}
				if !s.IsNew(post(uint64(time.Hour)), "") {
					t.Error("a post from after the sweep needs a read")
				}
			}
		})
	}
}

func TestConcurrentScansGetTheirOwnRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shards := hold(declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 256}), 1)
		sizeOf := func(shard int) int { return shard % 4 * ScanBytes / 32 } // a view cannot serve a whole batch
		var scans sync.WaitGroup
		for i, s := range shards {
			commitRows(t, s, Row{Key: dueKey(fmt.Sprint(i), 1), Value: make([]byte, sizeOf(i))})
		}
		for i, s := range shards {
			scans.Go(func() {
				rows, err := s.scan(t.Context(), Key{Family: familyDue}, 2)
				if err != nil || len(rows) != 1 || rows[0].Key.Name != fmt.Sprint(i) || len(rows[0].Value) != sizeOf(i) {
					t.Errorf("shard %d: %d rows, %v", i, len(rows), err)
				}
			})
		}
		scans.Wait()
	})
}

func TestStoredSweepRows(t *testing.T) {
	at := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	var got strings.Builder
	for _, row := range []Row{
		ttlRow(receiptKey("ann", "+k1"), at.UnixMicro()),
		(&Shard{token: 7}).ttlMarkRow(),
		{Key: forgottenRow, Value: []byte(counterAt(at))},
	} {
		fmt.Fprintf(&got, "%q %d %q %q\n  %x\n", row.Key.Family, row.Key.At, row.Key.Name, row.Key.Sub, row.Value)
	}
	compareStored(t, got.String(), "sweeps.txt")
}

func TestSurveyHidesNoRow(t *testing.T) {
	for _, others := range []int{0, surveyRows - 2, 2 * surveyRows} {
		synctest.Test(t, func(t *testing.T) {
			space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
			row := func(family string, at int) Row { return Row{Key: Key{Family: family, At: int64(at)}, Value: []byte{1}} }
			s, _ := takeOver(t, space, 1)
			commitRows(t, s, row(familyOutbox, 0))
			for i := range others {
				commitRows(t, s, row(familyDue, i))
			}

			s, _ = takeOver(t, space, 2)
			commitRows(t, s, row(familyBacklog, 0))
			for family, want := range map[string]int{familyOutbox: 1, familyBacklog: 1, familyDue: others, familyHold: 0} {
				rows, err := s.scan(t.Context(), Key{Family: family}, 100)
				if err != nil || len(rows) != want {
					t.Errorf("%d rows of the family %s, want %d: %v", len(rows), family, want, err)
				}
			}
		})
	}
}
