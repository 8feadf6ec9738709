// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// A stale holder's commit is not stored if it shares a transaction with a read that acquires the shard again.
func TestStaleCommitBeforeAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := dbBackend(t, openDB(t))
		old := b.rows(0, 0, 1)
		must(t, <-begin(old, row("k", "old")))
		old.(*dbRows).fence.Store(0) // as after a failed commit: the next read acquires again
		next := b.rows(0, 0, 2)
		must(t, <-begin(next, row("k", "acknowledged")))
		resume := make(chan struct{})
		b.rows(0, 1, 1).Commit([]Row{row("x", "v")}, func(error) { <-resume }) // stalls the lane
		synctest.Wait()
		result := begin(old, row("k", "stale"))
		go func() { _, _, _ = old.Get(t.Context(), stateKey("other")) }()
		synctest.Wait()
		close(resume)
		if err := <-result; !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want ErrStale", err)
		}
		expectRow(t, next, "k", "acknowledged")
	})
}

type mapStore map[string]Record

func (m mapStore) Load(_ context.Context, key string, _ uint64) (Record, error) { return m[key], nil }

func (m mapStore) Save(_ context.Context, key string, _ uint64, r Record) error {
	m[key] = r
	return nil
}
