// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"maps"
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
			if _, found, err := d.MoveIncoming(t.Context(), func() int64 { return 0 }); found != want || err != nil {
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
