// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/place/internal/store"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// These tests damage one row, so that only the reads that need it fail. An outage would also stop all commits.

// shardRow is the key of the table that has the rows of all shards.
type shardRow struct {
	Space     string
	Slot      int
	Family    string
	At        int64
	Name, Sub string
}

// damageRow makes a row of the only shard of savedFunds undecodable, whether it exists or not.
func damageRow(t *testing.T, c *servicetest.Cluster, family, name, sub string) (repair func()) {
	t.Helper()
	ctx, d := c.On(0), c.Service(0).DB
	bySlot := func(k shardRow) []byte { return friend.Of[db.DB]().Partition(k.Slot % store.Buckets) }
	table, err := db.NewTable[shardRow, []byte](ctx, d, "banyan_place_shards", db.PartitionBy("slot", bySlot))
	must(t, err)
	const space = "entities/saved fund"
	var key shardRow
	var original []byte
	must(t, d.Update(ctx, func(tx *db.Tx) error {
		for row, err := range table.All(tx, db.Within(shardRow{Space: space}, shardRow{Space: space + "\x00"})) {
			if err != nil {
				return err
			}
			key = shardRow{Space: space, Slot: row.Key.Slot, Family: family, Name: name, Sub: sub}
			original, err = table.Get(tx, key)
			return errors.Join(err, table.Put(tx, key, []byte("damaged")))
		}
		return fmt.Errorf("%s has no rows", space)
	}))
	return func() {
		t.Helper()
		must(t, d.Update(ctx, func(tx *db.Tx) error {
			if original == nil {
				return table.Delete(tx, key)
			}
			return table.Put(tx, key, original)
		}))
	}
}

// A named job runs only if it still has its name. A read that fails does not show that it has lost it.
func TestJobWaitsWhileItsNameIsUnreadable(t *testing.T) {
	var ran events
	job := ran.job("named")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, savedFunds.Of("a"), func(self *banyan.Self) error {
			return job.Add(self, "mail", place.Named("n"), place.After(10*time.Second))
		})
		repair := damageRow(t, c, "named", "a", "n")
		c.Pass(15 * time.Second)
		ran.expect(t)
		repair()
		c.Pass(5 * time.Second)
		ran.expect(t, "mail")
	}, savedFunds, job)
}

func TestTimeoutWaitsWhileAnOutboxIsUnreadable(t *testing.T) {
	const noise, approval workflow.Signal[int] = "noise", "approval"
	const unread = 100 // signals that a run accepts
	flow := workflow.Define("approval", func(r *workflow.Run, _ int) (got int, err error) {
		err = workflow.Parallel(r, func(r *workflow.Run) (err error) {
			got, err = workflow.Await(r, approval, 10*time.Second)
			return err
		}, func(r *workflow.Run) error {
			if err := workflow.Sleep(r, "past the timeout", 20*time.Second); err != nil {
				return err
			}
			_, err := workflow.Await(r, noise, 0)
			return err
		})
		return got, err
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		run := flow.Of("a")
		must(t, flow.Start(c.On(0), run.ID, 0))
		// The approval stays in the outbox, behind one signal too many, until the run has read one.
		inTurn(t, c, savedFunds.Of("a"), func(self *banyan.Self) (err error) {
			for range unread + 1 {
				err = errors.Join(err, noise.Send(self, run, 0))
			}
			return errors.Join(err, approval.Send(self, run, 7))
		})
		repair := damageRow(t, c, "split", "", "") // a search for signals reads it to find the sender's shard
		c.Pass(15 * time.Second)
		repair()
		ctx, cancel := context.WithTimeout(c.On(0), time.Minute)
		defer cancel()
		if got, err := flow.Wait(ctx, run.ID); got != 7 || err != nil {
			t.Errorf("got %d, %v, want the signal", got, err)
		}
	}, savedFunds, flow)
}
