// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

// dependent is a child whose constructor fails while its dependency is down.
type dependent struct {
	down   atomic.Bool
	starts atomic.Int32
}

func (d *dependent) start(context.Context, *banyan.Self) (*dependent, error) {
	d.starts.Add(1)
	if d.down.Load() {
		return nil, errors.New("connection refused")
	}
	return d, nil
}

func TestBackoffOutlastsAnOutage(t *testing.T) {
	for strategy, whileDown := range map[supervisor.Strategy]int{supervisor.OneForOne: 2, supervisor.RestForOne: 1, supervisor.OneForAll: 0} {
		synctest.Test(t, func(t *testing.T) {
			node := banyantest.Node(t)
			ctx := node.Context(t.Context())
			var database, other dependent
			connect := database.start
			top, err := supervisor.New("top", strategy,
				supervisor.Worker("before", other.start),
				supervisor.Worker("database", connect, supervisor.Backoff(time.Second, 30*time.Second)),
				supervisor.Worker("after", other.start),
			).Start(node)
			if err != nil {
				t.Fatal(err)
			}
			expect := func(after time.Duration, active int) {
				t.Helper()
				<-time.After(after)
				if n, err := supervisor.Count(ctx, top); err != nil || n.Active != active {
					t.Fatalf("%v: %d children run, want %d: %v", strategy, n.Active, active, err)
				}
			}
			kill := func() {
				children, _ := supervisor.Which(ctx, top)
				_ = banyan.SendExit(ctx, children[1].PID, banyan.ErrKill)
			}
			database.down.Store(true)
			kill()
			expect(80*time.Second, whileDown)
			if got := database.starts.Load(); got != 7 { // the first, and after 1, 2, 4, 8, 16 and 30 seconds
				t.Errorf("%v: %d starts, want 7", strategy, got)
			}
			database.down.Store(false)
			expect(2*time.Minute, 3)

			kill()
			expect(900*time.Millisecond, whileDown)
			expect(400*time.Millisecond, 3)

			kill()
			expect(time.Millisecond, whileDown)
			if err := errors.Join(supervisor.TerminateChild(ctx, top, "after"), supervisor.TerminateChild(ctx, top, "database")); err != nil {
				t.Fatal(err)
			}
			expect(time.Minute, 1)
		})
	}
}

func TestInvalidBackoff(t *testing.T) {
	child := supervisor.Worker("database", new(dependent).start, supervisor.Backoff(time.Minute, time.Second))
	if err := supervisor.New("top", supervisor.OneForOne, child).Validate(); err == nil || !strings.Contains(err.Error(), "Backoff") {
		t.Error(err)
	}
}
