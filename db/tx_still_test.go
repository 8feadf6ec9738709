// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestViewEndsWhileOthersWrite: a view over all groups finds a moment of its own though transactions over them
// never cease, and that one is whole.
func TestViewEndsWhileOthersWrite(t *testing.T) {
	needs.Time(t)
	d := openOn(t, vfs.NewMem())
	b := newBank(t, d, 60)
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for w := range 12 {
		writers.Go(func() {
			for i := w; ctx.Err() == nil; i++ {
				if err := d.Update(ctx, func(tx *Tx) error { return b.move(tx, i%b.n, (i*7+1)%b.n, 1) }); err != nil && ctx.Err() == nil && !errors.Is(err, ErrConflict) {
					t.Error(err)
				}
			}
		})
	}
	for range 20 {
		within, end := context.WithTimeout(ctx, 10*time.Second)
		if sum, err := b.sum(within); err != nil || sum != b.n*perAccount {
			t.Errorf("a view sees %d, %v", sum, err)
		}
		end()
	}
	cancel()
	writers.Wait()
}

// TestForgetLivingSession: the session of a node that counts as gone is ended while its process still commits: each
// of its transactions is whole, or not there.
func TestForgetLivingSession(t *testing.T) {
	for shift := range 2 {
		t.Run(fmt.Sprint(shift), func(t *testing.T) {
			d := openOn(t, vfs.NewMem())
			databaseOf(d).txns().Expiry = 20 * time.Millisecond
			b := newBank(t, d, 30)
			from, to := b.apart()
			for range shift {
				update(t, d, func(tx *Tx) error { return b.Put(tx, from, perAccount) })
			}
			databaseOf(d).left.running.Wait()
			// The living process commits before the first group is asked. Seal asks them concurrently.
			look := sync.OnceFunc(func() {
				databaseOf(d).world.crash = func(at string) bool { return at == twophase.StepDecided }
				if err := d.Update(t.Context(), func(tx *Tx) error { return b.move(tx, from, to, 10) }); !errors.Is(err, twophase.ErrCrash) {
					t.Errorf("the transfer ends with %v", err)
				}
			})
			other := &twophase.Coordinator{World: looking{&world{database: databaseOf(d)}, look}, Session: txn.Session{1}, Expiry: databaseOf(d).txns().Expiry}
			old := databaseOf(d).txns().Session
			mine := func(s txn.Session) bool { return s == old }
			sealed, err := other.Seal(t.Context(), groups(), mine)
			if err != nil || !sealed[old] {
				t.Fatalf("%v are sealed, %v", sealed, err)
			}
			databaseOf(d).world.crash = nil
			update(t, d, func(tx *Tx) error { return b.move(tx, from, to, 10) })
			if databaseOf(d).txns().Session == old {
				t.Error("a sealed session commits")
			}
			if err := other.Forget(t.Context(), groups(), mine); err != nil {
				t.Error(err)
			}
			if n, err := b.sum(t.Context()); err != nil || n != b.n*perAccount {
				t.Errorf("a view sees %d, %v; want %d", n, err, b.n*perAccount)
			}
		})
	}
}

// looking is a world that tells when a group is asked.
type looking struct {
	*world
	look func()
}

func (w looking) Shard(group uint64) (twophase.Shard, error) {
	w.look()
	return w.world.Shard(group)
}
