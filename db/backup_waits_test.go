// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// starvedWorld is that of a node that stalls whenever it asks several groups. Its clock does not advance, so that
// it does not raise the timeout of its holds.
type starvedWorld struct{ twophase.World }

func (starvedWorld) Now() time.Time { return time.Time{} }

func (w starvedWorld) Each(ctx context.Context, n int, do func(context.Context, int) error) error {
	if n > 1 {
		pause(ctx, twophase.Expiry)
	}
	return w.World.Each(ctx, n, do)
}

func TestBackupGivesUpAfterLostHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChainTest(t)
		writer := c.dbs[c.names[1]]
		table := countsTable(t, writer, "counts")
		d := databaseOf(c.d)
		d.coordinator.Store(&twophase.Coordinator{World: starvedWorld{d.world}, Session: sessionOf(d.log().ID(), newID()),
			Expiry: twophase.Expiry})
		done := make(chan error, 1)
		go func() { done <- c.d.Backup(t.Context(), io.Discard) }()
		for len(done) == 0 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			c.check(writer.Update(ctx, func(tx *Tx) error { return table.Put(tx, "a", 1) }))
			cancel()
			pause(t.Context(), 200*time.Millisecond)
		}
		if err := <-done; !errors.Is(err, errHoldsLost) {
			t.Errorf("got %v, want %v", err, errHoldsLost)
		}
	})
}

// setSplitting pretends that groups are being split. It works in a database whose own splits are not running.
func setSplitting(t *testing.T, d *DB, target uint8) {
	t.Helper()
	err := d.Update(t.Context(), func(tx *Tx) error { return layoutTable.Put(tx, layoutKey, layoutRow{Target: target}) })
	if err != nil {
		t.Error(err)
	}
}

// newStalledSplit returns a cluster that believes that it is splitting its groups.
func newStalledSplit(t *testing.T) *chainTest {
	c := newChainTest(t)
	for _, d := range c.dbs {
		databaseOf(d).member.once(splitWork, func(context.Context) { <-t.Context().Done() })
	}
	setSplitting(t, c.d, 1)
	return c
}

func TestBackupGivesUpOnStalledSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStalledSplit(t)
		if err := c.d.Backup(t.Context(), io.Discard); !errors.Is(err, errSplitsStall) {
			t.Errorf("got %v, want %v", err, errSplitsStall)
		}
	})
}

func TestRemoteBackupWaitsForItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStalledSplit(t)
		time.AfterFunc(2*transferIdle, func() { setSplitting(t, c.d, 0) })
		ctx := c.sim.Node(c.names[1]).Context(t.Context())
		var backup bytes.Buffer
		c.check(At(sims(c.names)[0]).Backup(ctx, &backup))
		if backup.Len() == 0 {
			t.Error("the backup is empty")
		}
	})
}

func TestFullBackupIsOlderThanItsUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChainTest(t)
		table := countsTable(t, c.d, "counts", Partitioned())
		if len(databaseOf(c.d).layout.get().Groups(txn.Disk)) < 2 {
			t.Fatal("the test needs views on other nodes")
		}
		var backup bytes.Buffer
		c.check(internals{}.FullBackups(c.d).Next(t.Context(), true, func(write func(io.Writer) error) error {
			mustAdd(t, c.d, table, "latecomer")
			pause(t.Context(), 3*viewIdle) // the bucket is slow
			return write(&backup)
		}))
		if bytes.Contains(backup.Bytes(), []byte("latecomer")) {
			t.Error("the backup has a write that is later than its name")
		}
	})
}

// delayAll gives the nodes a round trip of 200 ms.
func (c *chainTest) delayAll() {
	for _, from := range c.names {
		for _, to := range c.names {
			if from != to {
				c.sim.Delay(from, to, 100*time.Millisecond, 100*time.Millisecond)
			}
		}
	}
}

func TestBusyGroupsSplitOnSlowNetwork(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		c := newChainTest(t)
		var tables []*Table[string, int]
		for _, name := range c.names {
			tables = append(tables, countsTable(t, c.dbs[name], "counts", Partitioned()))
		}
		c.delayAll()
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for i := range 100 {
			writers.Go(func() {
				node := i % len(c.names)
				for round := 0; ctx.Err() == nil; round++ {
					_ = c.dbs[c.names[node]].Update(ctx, func(tx *Tx) (err error) { // it is only load
						for key := range 4 {
							err = errors.Join(err, tables[node].Put(tx, fmt.Sprint(i, round, key), 1))
						}
						return err
					})
				}
			})
		}
		defer writers.Wait()
		defer cancel()
		pause(ctx, 3*time.Second)
		for _, group := range txn.Uniform(0).Groups(txn.Disk)[:3] {
			step, cancel := context.WithTimeout(ctx, 12*time.Second)
			c.check(databaseOf(c.d).split(step, group, 1))
			cancel()
		}
	})
}

func TestSessionsEndInFewRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChainTest(t)
		c.delayAll()
		ctx, cancel := context.WithTimeout(t.Context(), patience/2)
		defer cancel()
		c.check(databaseOf(c.d).endSessions(ctx, func(txn.Session) bool { return false }, true))
	})
}

func TestDeadHoldTimesOutOnceForAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChainTest(t)
		writer := c.dbs[c.names[1]]
		table := countsTable(t, writer, "counts", Partitioned())
		c.delayAll()
		d := databaseOf(c.d)
		groups, err := d.madeGroups(t.Context())
		c.check(err)
		held := make(chan struct{}, len(groups))
		ctx, release := context.WithCancel(t.Context())
		var coordinator sync.WaitGroup
		defer coordinator.Wait()
		defer release()
		coordinator.Go(func() {
			_, _ = d.txns().Moment(ctx, groups, func(ctx context.Context, _ uint64, _ bool) error { // it never finishes
				held <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			})
		})
		<-held
		slow := 0
		for key := range 12 {
			began := time.Now()
			mustAdd(t, writer, table, fmt.Sprint(key))
			if time.Since(began) > 4*time.Second { // ending a hold that has timed out takes up to 3 s
				slow++
			}
		}
		if slow != 1 {
			t.Errorf("%d writes have waited for the timeout of the hold, want 1", slow)
		}
	})
}
