// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type failedAttempts struct{ Count int }

func (*failedAttempts) Error() string { return "failed" }

func TestReaderOwnsAPointerThatIsAnError(t *testing.T) {
	type job struct{ Last *failedAttempts }
	d := openOn(t, vfs.NewMem())
	jobs, err := NewTable[int, job](t.Context(), d, "jobs", Stored(RAM))
	want(t, err, nil)
	update(t, d, func(tx *Tx) error { return jobs.Put(tx, 1, job{&failedAttempts{1}}) })
	for range 3 {
		j, _, err := jobs.Dirty(t.Context(), 1)
		want(t, []any{j.Last.Count, err}, []any{1, nil})
		j.Last.Count++
	}
}

func TestCommitsToOtherRowsLeaveTheCache(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	counts := table[int, int](t, d, "counts")
	update(t, d, func(tx *Tx) error { return errors.Join(counts.Put(tx, 1, 1), counts.Put(tx, 2, 2)) })
	want(t, d.View(t.Context(), func(tx *Tx) error {
		_, err := counts.Get(tx, 1)
		return err
	}), nil)
	for i := range 600 { // the group deletes a range of outcomes every 256 commits
		update(t, d, func(tx *Tx) error { return counts.Put(tx, 2, i) })
	}
	if cache, _ := databaseOf(d).engine.part().cache.Open(counts.GroupOf(1)); cache.Newest(counts.at(1)) == nil {
		t.Error("the row is no longer cached")
	}
}
