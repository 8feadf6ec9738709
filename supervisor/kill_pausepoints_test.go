// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package supervisor_test

import (
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// A kill ends a supervisor's wait for a child, also where the supervisor wakes before the kill is complete.
func TestWakesBeforeItsKillIsComplete(t *testing.T) {
	for _, point := range []string{"kill: begun, not yet dead", "end: dead, still found by its number"} {
		t.Run(point, func(t *testing.T) {
			inWorld(t, func(w *world) {
				hold, gate := make(chan struct{}), make(chan struct{})
				defer close(hold)
				sup := w.stopping(hold)
				defer pausepoint.Control(func(name string) {
					if name == point {
						<-gate
					}
				})()
				go func() { _ = banyan.SendExit(w.ctx, sup, banyan.ErrKill) }()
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
