// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// bereaved ends a clerk with an error that wraps the orderly end of another process.
type bereaved struct{}

func (bereaved) Cast(*clerk, *banyan.Self) error {
	return fmt.Errorf("asking the stock: %w", banyan.ErrShutdown)
}

func init() { banyan.RegisterCast[bereaved]("bereaved") }

// A worker that crashes because somebody else was shut down has crashed: its node has not ended it.
func TestPoolCountsACrashThatWrapsAShutdown(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		a, _ := pool(t, c, 2)
		worker, err := banyan.RefOf[*clerk](a, explain(t, a).Slots[1].PID)
		if err != nil || worker.PID().Node != "b@sim" {
			t.Fatal(worker, err)
		}
		if err := banyan.Cast(outside(a), worker, bereaved{}); err != nil {
			t.Fatal(err)
		}
		sleep(100 * time.Millisecond)
		if n := explain(t, a).Restarts; n != 1 {
			t.Errorf("%d restarts are counted, want 1", n)
		}
		expectSpread(t, a, 1, 1, 0, 0)
	})
}
