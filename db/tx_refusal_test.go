// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// minorityShard is a group whose majority is known to be away.
type minorityShard struct{ shard }

func (minorityShard) Confirm(context.Context) (bool, error) { return false, ErrNoQuorum }

func (minorityShard) Propose(context.Context, []byte) (txn.Outcome, error) {
	return txn.Outcome{}, ErrNoQuorum
}

// electingShard is a group that loses its leader once it has prepared.
type electingShard struct{ shard }

func (s electingShard) Propose(ctx context.Context, data []byte) (txn.Outcome, error) {
	if e, err := txn.Decode(data); err != nil || e.Kind == txn.KindResolve {
		return txn.Outcome{}, errNobody
	}
	return s.shard.Propose(ctx, data)
}

// TestRefusalDoesNotWait: a transaction that needs a group without a majority is refused as soon as that is known.
// It waits neither for its own locks to be given back, nor for a lock that only that group can decide on.
func TestRefusalDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		tab := partitioned[int, int](t, d, "rows", Partitioned())
		other := 1
		for txn.GroupOf(tab.at(other)) == txn.GroupOf(tab.at(0)) {
			other++
		}
		synctest.Wait()
		near, far := txn.GroupOf(tab.at(0)), txn.GroupOf(tab.at(other))
		databaseOf(d).shards[near], databaseOf(d).shards[far] = electingShard{databaseOf(d).shards[near]}, minorityShard{databaseOf(d).shards[far]}
		refused := func(what string, fn func(*Tx) error) {
			began := time.Now()
			if err := d.Update(t.Context(), fn); !errors.Is(err, ErrNoQuorum) || time.Since(began) > 0 {
				t.Errorf("%s: after %v: %v", what, time.Since(began), err)
			}
		}
		refused("over both groups", func(tx *Tx) error {
			n, err := tab.Get(tx, 0)
			return errors.Join(err, tab.Put(tx, other, n))
		})
		refused("behind its lock", func(tx *Tx) error { return tab.Put(tx, 0, 1) })
	})
}
