// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// earlyFund is a fund in a build that has none of its messages.
type earlyFund fund

// pickyFund can refuse its stored state, as a build does that is too old for it.
type pickyFund struct{ Name trapName }

func TestWorkWaitsForAnotherBuild(t *testing.T) {
	needs.Time(t)
	once := place.MaxAttempts(1)
	early := place.Entities("customer", zeroState[earlyFund], place.Transactional(), place.Shards(1), once)
	customers := place.Entities("customer", zeroState[fund], place.Transactional(), place.Shards(1), once)
	job := place.Jobs("reward", func(ctx context.Context, _ string) error {
		_, err := banyan.Call(ctx, customers.Of("a"), deposit{Cents: 1})
		return err
	}, once)
	flow := workflow.Define("reward", func(r *workflow.Run, _ string) (statement, error) {
		return workflow.Call(r, "reward", customers.Of("a"), deposit{Cents: 10})
	}, workflow.Jobs(once))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		reminder := newPostedTurn(credit{Cents: 100}.Cast)
		inTurn(t, c, customers.Of("a"), func(self *banyan.Self) error {
			return place.Remind(self, "r", time.Now().Add(time.Minute), postedReminder{reminder.ID})
		})
		update(t, c, 1, early, funds, job, flow)
		c.Move(early, "a", 1)
		c.Move(funds, "a", 0)
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
			return errors.Join(job.Add(self, ""), flow.Start(self, "a", ""), place.Post(self, customers.Of("a"), credit{Cents: 1000}))
		})
		waiting := func() (total int) {
			for node := range 2 {
				n, _ := friend.Of[place.Placer]().AwaitingBuild(c.Service(node).Placer)
				total += n
			}
			return total
		}
		c.Pass(4 * time.Minute)
		if n := waiting(); n != 0 {
			t.Errorf("%d raise the alarm during an ordinary rollout", n)
		}
		c.Pass(4 * time.Minute)
		if n := waiting(); n < 4 {
			t.Errorf("%d raise the alarm, want all four", n)
		}
		update(t, c, 1, customers, funds, job, flow)
		c.Pass(3 * time.Minute)
		must(t, hasCents(c, customers.Of("a"), 1111))
		if n := waiting(); n != 0 {
			t.Errorf("%d raise the alarm after the rollout", n)
		}
	}, customers, funds, job, flow, servicetest.FewShards())
}

func TestWorkWaitsForBuildThatReadsTheState(t *testing.T) {
	var unreadable atomic.Bool
	currentTrap = &trapTest{handlers: trapHandlers{"decode new": func(*trap, *banyan.Self) error {
		if unreadable.Load() {
			return errors.New("unknown format")
		}
		return nil
	}}}
	kind := build[pickyFund]()
	var done atomic.Int32
	job := place.Jobs("visit", func(ctx context.Context, _ string) error {
		return turnOf(ctx, kind.Of("ann"), func(*pickyFund, *banyan.Self) error {
			done.Add(1)
			return nil
		})
	}, place.MaxAttempts(1))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for node := range 2 {
			edit(t, c, 0, kind, func(s *pickyFund) { s.Name.text = "new" })
			c.Move(kind, "ann", node)
			c.Move(kind, "ann", 1-node) // so that it is loaded again
			c.Pass(time.Minute)
			unreadable.Store(true)
			must(t, job.Enqueue(c.On(0), ""))
			c.Pass(20 * time.Second)
			early := done.Load()
			unreadable.Store(false)
			c.Pass(time.Minute)
			if n := done.Swap(0); early != 0 || n != 1 {
				t.Errorf("the call ran %d times, %d of them early; dead letters: %+v", n, early, deadLetters(t, c))
			}
		}
	}, kind, job)
}

func TestRepeatOfUnknownMessageIsNotAnswered(t *testing.T) {
	early := place.Entities("customer", zeroState[earlyFund], place.Transactional(), place.Shards(1))
	customers := place.Entities("customer", zeroState[fund], place.Transactional(), place.Shards(1))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), customers.Of("a"), deposit{Cents: 1}, place.Once("key"))
		must(t, err)
		update(t, c, 1, early)
		c.Move(early, "a", 1)
		got, err := banyan.Call(c.On(0), customers.Of("a"), deposit{Cents: 1}, place.Once("key"))
		if !errors.Is(err, banyan.ErrNotUnderstood) || !errors.Is(err, banyan.ErrNotDelivered) {
			t.Errorf("got %+v, %v, want ErrNotUnderstood and ErrNotDelivered", got, err)
		}
	}, customers)
}
