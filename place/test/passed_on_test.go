// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var errSlowDown = place.NotNow(errors.New("slow down"), time.Second)

func init() { banyan.RegisterError("test_slow_down", errSlowDown) }

func TestPassedOnRetryAfterKeepsIDs(t *testing.T) {
	var ids events
	var attempts atomic.Int32
	var source func(context.Context) error
	charge := place.Jobs("charge", func(ctx context.Context, _ string) error {
		ids.add(place.JobID(ctx))
		return nil
	})
	billing := place.Jobs("billing", func(ctx context.Context, _ string) error {
		if err := charge.Enqueue(ctx, ""); err != nil || attempts.Add(1)%3 == 0 {
			return err
		}
		return source(ctx)
	}, place.MaxAttempts(1))
	callee := func(err error) func(context.Context) error {
		return func(ctx context.Context) error {
			return turnOf(ctx, savedFunds.Of("a"), func(*fund, *banyan.Self) error { return err })
		}
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for node := range 2 {
			c.Move(savedFunds, "a", node)
			for name, want := range map[string]struct {
				source func(context.Context) error
				ids    int
			}{
				"passed on":  {callee(place.NotNow(errDeclined, time.Second)), 1},
				"registered": {callee(errSlowDown), 1},
				"own":        {func(context.Context) error { return errSlowDown }, 1},
				"own around": {func(ctx context.Context) error { return place.NotNow(callee(errSlowDown)(ctx), 1) }, 1},
				"continued":  {func(ctx context.Context) error { return fmt.Errorf("a: %w", place.Continue(ctx, 0)) }, 3},
				"joined":     {func(ctx context.Context) error { return errors.Join(place.Continue(ctx, 0), errSlowDown) }, 1},
			} {
				source = want.source
				before := len(ids.all())
				must(t, billing.Enqueue(c.On(0), ""))
				c.Pass(5 * time.Second)
				if got := ids.all()[before:]; len(got) != want.ids || len(slices.Compact(got)) != want.ids {
					t.Errorf("%s, node %d: got the ids %v, want %d different ones", name, node, got, want.ids)
				}
			}
		}
	}, savedFunds, charge, billing)
}

func TestPassedOnErrorHoldsOneKeyOfConsumer(t *testing.T) {
	var got events
	answers := map[string]error{"full": place.ErrOutboxFull, "slow": place.NotNow(errDeclined, time.Hour)}
	log := place.Log[int]("readings")
	devices := place.Entities("device", zeroState[fund], place.Transactional(), place.Shards(1), log)
	forward := log.Consume("forward", func(ctx context.Context, batch []place.Logged[int]) error {
		for _, e := range batch {
			if err := turnOf(ctx, funds.Of(e.Key), func(*fund, *banyan.Self) error { return answers[e.Key] }); err != nil {
				return err
			}
			got.add(e.Key)
		}
		return nil
	})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, key := range []string{"full", "slow", "healthy"} {
			inTurn(t, c, devices.Of(key), func(self *banyan.Self) error { return log.Append(self, 1) })
		}
		c.Pass(5 * time.Second)
		got.expect(t, "healthy")
	}, funds, devices, forward)
}
