// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

func TestPoolBackoffOutlastsAnOutage(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		var down atomic.Bool
		var failures atomic.Int32
		connect := func(context.Context, *banyan.Self) (*clerk, error) {
			if down.Load() {
				failures.Add(1)
				return nil, errors.New("connection refused")
			}
			return &clerk{}, nil
		}
		spec := route.Pool("reconnecting", connect, 3, route.Backoff(100*time.Millisecond, 3*time.Second))
		if _, err := supervisor.New("top", supervisor.OneForOne, spec).Start(a); err != nil {
			t.Fatal(err)
		}
		slot := func() route.SlotInfo {
			t.Helper()
			p, err := route.Explain(outside(a), banyan.At[*route.PoolServer]("reconnecting", ""))
			if err != nil || p.Restarts != 0 {
				t.Fatal(p, err)
			}
			return p.Slots[1]
		}
		down.Store(true)
		_ = banyan.SendExit(outside(a), slot().PID, banyan.ErrKill)
		sleep(8 * time.Second)
		if n := failures.Load(); n != 6 { // after 0.1, 0.2, 0.4, 0.8, 1.6 and 3 s
			t.Errorf("%d failed starts, want 6", n)
		}
		if s := slot(); !s.PID.IsZero() || !strings.Contains(s.Why, "backoff") || !strings.Contains(s.Why, "connection refused") {
			t.Errorf("%+v", s)
		}
		handledBy(t, a, route.New(a, route.Workers[*clerk]("reconnecting", "")), a.Name())

		down.Store(false)
		sleep(time.Minute)
		_ = banyan.SendExit(outside(a), slot().PID, banyan.ErrKill)
		sleep(90 * time.Millisecond)
		if s := slot(); !s.PID.IsZero() {
			t.Errorf("restarted before the first delay: %+v", s)
		}
		sleep(40 * time.Millisecond)
		if s := slot(); s.PID.IsZero() {
			t.Errorf("the delay has not been reset: %+v", s)
		}
	})
}

func TestPoolBackoffHoldsAfterSlowFailure(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		var starts atomic.Int32
		connect := func(context.Context, *banyan.Self) (*clerk, error) {
			if starts.Add(1) == 2 {
				sleep(5 * time.Second)
				return nil, errors.New("dial timeout")
			}
			return &clerk{}, nil
		}
		spec := route.Pool("dialing", connect, 1, route.Backoff(time.Second, time.Second))
		if _, err := supervisor.New("top", supervisor.OneForOne, spec).Start(a); err != nil {
			t.Fatal(err)
		}
		workers, _ := route.Workers[*clerk]("dialing", "").ResolveAll(outside(a))
		_ = banyan.SendExit(outside(a), workers[0].PID(), banyan.ErrKill)
		sleep(8 * time.Second)
		if n := starts.Load(); n != 3 {
			t.Errorf("%d starts, want 3", n)
		}
	})
}

func TestPoolBackoffMovesNoOtherWorker(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		a, _ := pool(t, c, 4, route.Backoff(time.Minute, time.Minute))
		for _, s := range explain(t, a).Slots {
			if s.PID.Node == "b@sim" {
				_ = banyan.SendExit(outside(a), s.PID, banyan.ErrKill)
			}
		}
		sleep(30 * time.Second)
		expectSpread(t, a, 2, 0, 0, 0)
		sleep(time.Minute)
		expectSpread(t, a, 2, 2, 0, 0)
		c.Kill("b@sim")
		sleep(10 * time.Second)
		expectSpread(t, a, 4, 0, 0, 0)
	})
}

func TestPoolRefusesAnInvalidBackoff(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		spec := route.Pool("clerk", newClerk, 1, route.Backoff(0, time.Second))
		_, err := supervisor.New("top", supervisor.OneForOne, spec).Start(c.Node("a@sim"))
		if !errors.Is(err, banyan.ErrBadArgument) || !strings.Contains(err.Error(), "Backoff") {
			t.Error(err)
		}
	})
}
