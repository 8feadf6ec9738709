// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/shardrows"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestJobIDsDoNotDependOnTheOrderOfAMap(t *testing.T) {
	var ran events
	payout := ran.idJob("payout")
	payAll := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		payees := map[int]bool{}
		for i := range 20 {
			payees[i] = true
		}
		var errs []error
		for payee := range payees {
			errs = append(errs, payout.Add(self, fmt.Sprint(payee)))
		}
		return errors.Join(errs...)
	})
	var backup []byte
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, place.Post(c.On(0), funds.Of("a"), payAll, place.After(time.Minute)))
		backup = backUp(t, c)
		c.Pass(2 * time.Minute)
	}, funds, payout, servicetest.FewShards())
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) { c.Pass(2 * time.Minute) },
		restoring(backup), funds, payout, servicetest.FewShards())
	ran.expectDistinctIDs(t, 20)
	if len(ran.all()) != 40 {
		t.Errorf("%d jobs have run, want 20 in each cluster", len(ran.all()))
	}
}

func TestExpiredKeyGivesAnotherOrderAnotherID(t *testing.T) {
	var ran events
	charge := ran.idJob("charge")
	checkOut := newPostedTurn(func(f *fund, self *banyan.Self) error {
		f.Cents++
		return charge.Add(self, fmt.Sprint("order-", f.Cents))
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for range 2 {
			_, err := banyan.Call(c.On(0), funds.Of("a"), handle[fund]{checkOut.ID}, place.Once("checkout"))
			must(t, err)
			c.Pass(26 * time.Hour)
		}
		ran.expectDistinctIDs(t, 2)
	}, funds, charge, servicetest.FewShards())
}

func TestPostKeepsItsDelayWhenItsSenderMoves(t *testing.T) {
	var attempts events
	throttled := newPostedTurn(func(_ *fund, self *banyan.Self) error {
		attempts.add("attempt")
		_ = new(pace.Latch).Wait(banyan.Within(self, 8*time.Second)) // it times out
		return place.NotNow(errRateLimit, time.Hour)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		inTurn(t, c, savedFunds.Of("sender"), func(self *banyan.Self) error { return place.Post(self, funds.Of("a"), throttled) })
		c.Pass(time.Second)
		c.Move(savedFunds, "sender", 1-c.Where(savedFunds, "sender"))
		c.Pass(30 * time.Minute)
		attempts.expect(t, "attempt")
	}, funds, savedFunds, servicetest.FewShards())
}

func TestJobThatContinuesLeavesBoundedRows(t *testing.T) {
	needs.Time(t)
	const day = 24 * time.Hour
	job := place.Jobs("drip", func(ctx context.Context, key string) error {
		_, err := banyan.Call(ctx, funds.Of(key), deposit{Cents: 1})
		err = errors.Join(err, place.Post(ctx, funds.Of(key), creditCent{}))
		if err != nil {
			return err
		}
		return place.Continue(ctx, day)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) { // a single node cannot skip idle time
		measure := func() (rows, size int) { // only the backup has the rows of sent posts
			return len(storedRowsWhere(t, c.On(0), func(shardrows.Row) bool { return true })), len(backUp(t, c))
		}
		must(t, job.Enqueue(c.On(0), "a"))
		c.Pass(30*day + day/2)
		rows, size := measure()
		c.Pass(335 * day)
		laterRows, laterSize := measure()
		t.Logf("after a month: %d rows and %d bytes; after a year: %d and %d", rows, size, laterRows, laterSize)
		if laterRows > rows+4 || laterSize > size*5/4 { // a sweep may be due; each round writes more than four
			t.Error("the rows grow")
		}
		expectCents(t, c.On(0), "a", 2*366)
	}, funds, job, servicetest.FewShards())
}
