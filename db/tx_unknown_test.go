// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// delayedShard is a group to which one entry is under way for longer than its sender waits.
type delayedShard struct {
	shard
	armed atomic.Bool            // the next entry is that one
	entry atomic.Pointer[[]byte] // it arrives just before the entry that follows it
}

func delay(d *DB, group uint64) *delayedShard {
	s := &delayedShard{shard: databaseOf(d).shards[group]}
	databaseOf(d).shards[group] = s
	return s
}

func (s *delayedShard) Propose(ctx context.Context, data []byte) (txn.Outcome, error) {
	if s.armed.Swap(false) {
		<-ctx.Done()
		s.entry.Store(&data)
		return txn.Outcome{}, host.ErrUnknown
	}
	if s.entry.Load() != nil {
		pause(ctx, tick) // reads pass both
		s.arrive(ctx)
	}
	return s.shard.Propose(ctx, data)
}

func (s *delayedShard) arrive(ctx context.Context) {
	if late := s.entry.Swap(nil); late != nil {
		_, _ = s.shard.Propose(ctx, *late) // nobody waits for the answer
	}
}

// TestUnknownIsSettled: one commit of unknown outcome does not make the groups keep the outcomes of all later ones.
// It can be asked for all the same.
func TestUnknownIsSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		tab := table[int, int](t, d, "rows")
		synctest.Wait()
		s := delay(d, txn.GroupOf(tab.at(0)))
		s.armed.Store(true)
		var unknown *UnknownError
		if err := d.Update(t.Context(), func(tx *Tx) error { return tab.Put(tx, 0, 1) }); !errors.As(err, &unknown) {
			t.Fatal(err)
		}
		pause(t.Context(), time.Second)
		for i := range 600 {
			update(t, d, func(tx *Tx) error { return tab.Put(tx, 1, i) })
		}
		if seq, low := databaseOf(d).txns().Numbers.Begin(); low != seq {
			t.Errorf("the groups must keep %d outcomes", seq-low)
		}
		if committed, err := d.Outcome(t.Context(), unknown.ID); !committed || err != nil {
			t.Errorf("the outcome is %v, %v", committed, err)
		}
	})
}

// TestLateRegistration: a registration that arrives after its caller was refused does not keep the name.
func TestLateRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, node, n := namesOfOne(t, "")
		holder := waiter(t, node)
		if _, err := n.Register(t.Context(), "first", holder); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		s := delay(d, txn.MetaGroup)
		s.armed.Store(true)
		if _, err := n.Register(t.Context(), "till", holder); !errors.Is(err, ErrNoQuorum) {
			t.Fatal(err)
		}
		pause(t.Context(), time.Second)
		s.arrive(t.Context())
		pause(t.Context(), 5*time.Second)
		if _, err := n.Register(t.Context(), "till", holder); err != nil {
			t.Error(err)
		}
	})
}
