// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/db"
)

// TestStoredIncoming pins the bytes of incoming rows, and moves them past a damaged one.
func TestStoredIncoming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		shard := hold(declare(t, d, Kind{Name: "cart", Shards: 2}), 1).of("ann")
		to := shard.Address()
		post := Item{ID: "post", To: "cart", Key: "ann", ToSpace: to.Space, ToSlot: to.Slot, Name: "%add", Data: []byte{1}}
		job := Item{ID: "job", From: "cart:ann", ToSpace: to.Space, ToSlot: to.Slot, Name: "mail", Data: []byte{2}, Due: 9}
		must(t, d.db.Update(t.Context(), func(tx *db.Tx) error {
			return errors.Join(d.writeIncoming(tx, 2, post), d.writeIncoming(tx, 3, job))
		}))
		compareStored(t, storedRows(t, d), "incoming.txt")

		must(t, d.db.Update(t.Context(), func(tx *db.Tx) error {
			return tablesOf(d).shards.Put(tx, rowKey{Space: spaceIncoming, At: 1, Name: "damaged"}, []byte("?"))
		}))
		for _, want := range []bool{true, false} {
			synctest.Wait() // MoveIncoming reads a replica, which may lag
			if _, found, err := d.MoveIncoming(t.Context(), func() int64 { return 0 }, nil); found != want || err != nil {
				t.Fatalf("found: got %v, %v, want %v", found, err, want)
			}
		}
		items, err := shard.Items(t.Context(), FirstPosted, 10)
		if err != nil || len(items) != 2 || items[0].ID != post.ID || items[1].ID != job.ID {
			t.Errorf("posted: got %v, %v", items, err)
		}
		letters, err := d.Letters(t.Context(), Letter{}, 10)
		if err != nil || len(letters) != 1 || letters[0].ID != "damaged" {
			t.Errorf("dead letters: got %v, %v", letters, err)
		}
	})
}

// TestStoredRunTags pins the bytes of run tags and of a counter, and moves items as their admissions say.
func TestStoredRunTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		shard := hold(declare(t, d, Kind{Name: "cart", Shards: 2}), 1).of("ann")
		tag := RunTag{Bucket: 7, Expires: 1 << 60, Exclusive: true, Series: "series", Run: "run", Digest: "digest", Detail: "detail"}
		add := func(id string, tag []byte) {
			to := shard.Address()
			post := Item{ID: id, To: "cart", Key: "ann", ToSpace: to.Space, ToSlot: to.Slot, Name: "%add", RunTag: tag}
			must(t, d.db.Update(t.Context(), func(tx *db.Tx) error { return d.writeIncoming(tx, 2, post) }))
		}
		add("new", tag.Encode())
		must(t, d.db.Update(t.Context(), func(tx *db.Tx) error {
			_, err := d.CountSent(tx, Sent{Bucket: tag.Bucket, ID: "counter", Expires: tag.Expires})
			return err
		}))
		compareStored(t, storedRows(t, d), "run-tags.txt")

		add("repeat", tag.Encode())
		add("refused", tag.Encode())
		add("damaged", tag.Encode()[:20])
		admissions := map[string]Admission{"repeat": {Repeated: true}, "refused": {Refusal: errors.New("diverged")}}
		synctest.Wait() // MoveIncoming reads a replica, which may lag
		_, _, err := d.MoveIncoming(t.Context(), func() int64 { return 0 }, func(_ *db.Tx, i Item, got RunTag) (Admission, error) {
			if got != tag {
				t.Errorf("tag: got %+v, want %+v", got, tag)
			}
			return admissions[i.ID], nil
		})
		must(t, err)
		synctest.Wait()
		if waiting, err := d.HasIncoming(t.Context(), 3); waiting || err != nil {
			t.Errorf("waiting: got %v, %v", waiting, err)
		}
		items, err := shard.Items(t.Context(), FirstPosted, 10)
		if err != nil || len(items) != 1 || items[0].ID != "new" || len(items[0].RunTag) > 0 {
			t.Errorf("posted: got %v, %v", items, err)
		}
		letters, err := d.Letters(t.Context(), Letter{}, 10)
		if err != nil || len(letters) != 2 || letters[0].ID != "damaged" || letters[1].Error != "diverged" {
			t.Errorf("dead letters: got %v, %v", letters, err)
		}
	})
}

func TestPostIsInTransitBeforeItHasAMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openStore(t, openDB(t))
		s, _ := takeOver(t, declare(t, d, Kind{Name: "k", Shards: 1}), 1)
		post := func(key, label string) Item { return Item{ID: label, To: "k", Key: key, Label: label} }
		must(t, d.update(t.Context(), func(tx *db.Tx) error {
			return errors.Join(d.Post(tx, s.Address(), 1, post("other", "a")), d.Post(tx, s.Address(), 2, post("run", "posted")))
		}))
		commitRows(t, s, post("run", "backlog").InBacklog(NewSeq(1, 1)).write(), post("run2", "b").InBacklog(NewSeq(1, 2)).write())
		labels, err := s.InTransit(t.Context(), "k", "run")
		if want := map[string]bool{"posted": true, "backlog": true}; err != nil || !maps.Equal(labels, want) {
			t.Errorf("got %v, %v, want %v", labels, err, want)
		}

		var many []Row
		for n := range uint64(2 * maxUnmarked) {
			many = append(many, post("run", "noise").InBacklog(NewSeq(2, n)).write())
		}
		commitRows(t, s, many...)
		if labels, err := s.InTransit(t.Context(), "k", "run"); err == nil {
			t.Errorf("got %v from a part of the backlog, want an error", labels)
		}
	})
}

// A transaction with the rows 2 and 4 commits during the first glance.
func TestRowThatAGlanceHasMissedIsNotOvertaken(t *testing.T) {
	rows := func(times ...int64) (page []db.Row[rowKey, []byte]) {
		for _, at := range times {
			page = append(page, db.Row[rowKey, []byte]{Key: rowKey{At: at}})
		}
		return page
	}
	sameKey := func(a, b db.Row[rowKey, []byte]) bool { return a.Key == b.Key }
	if got := confirmedPrefix(rows(1, 3, 4), rows(1, 2, 3, 4)); !slices.EqualFunc(got, rows(1), sameKey) {
		t.Errorf("the first move takes %v", got)
	}
	if got := confirmedPrefix(rows(2, 3, 4), rows(2, 3, 4, 5)); !slices.EqualFunc(got, rows(2, 3, 4), sameKey) {
		t.Errorf("the next move takes %v", got)
	}
}
