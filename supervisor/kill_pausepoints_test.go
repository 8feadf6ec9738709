// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package supervisor_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/supervisor"
)

// A kill ends a supervisor's wait for a child, also where the supervisor wakes before the kill is complete.
func TestWakesBeforeItsKillIsComplete(t *testing.T) {
	for _, point := range []string{"kill: begun, not yet dead", "end: dead, still found by its number"} {
		t.Run(point, func(t *testing.T) {
			inWorld(t, func(w *world) {
				hold, gate := make(chan struct{}), make(chan struct{})
				defer close(hold)
				sup, err := supervisor.New("s", supervisor.OneForOne, supervisor.Worker("a", func(context.Context, *banyan.Self) (lingering, error) {
					return lingering{hold}, nil
				})).Start(w.node)
				if err != nil {
					t.Fatal(err)
				}
				if err := supervisor.TerminateChild(w.ctx, sup, "a", banyan.Timeout(time.Millisecond)); !errors.Is(err, banyan.ErrTimeout) {
					t.Error(err)
				}
				defer pausepoint.Control(func(name string) {
					if name == point {
						<-gate
					}
				})()
				go func() { _ = banyan.SendExit(w.ctx, sup.PID(), banyan.ErrKill) }()
				synctest.Wait()
				close(gate)
				synctest.Wait()
				if stuck := w.node.Stuck(); len(stuck) > 0 {
					t.Errorf("it goes on: %s", stuck[0].Stack)
				}
			})
		})
	}
}
