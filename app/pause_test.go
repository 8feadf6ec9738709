// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package app_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// A plain process that is killed before it begins never runs, so it cannot tell of its own end.
func TestKilledBeforeItBegins(t *testing.T) {
	for i, who := range []string{"controller", "master"} {
		t.Run(who, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var passes atomic.Int32
				gate := make(chan struct{})
				defer close(gate)
				defer pausepoint.Control(func(name string) {
					if name == "plain process: has its token, not begun" && int(passes.Add(1)) == i+1 {
						<-gate
					}
				})()
				ended := make(chan error, 1)
				go func() { ended <- app.Run(context.Background(), w.node, w.app("a")) }()
				synctest.Wait()
				pid, _ := w.node.Whereis(app.ControllerName)
				if info, _ := w.node.Info(pid); who == "master" {
					pid = info.Links[0]
				}
				_ = banyan.SendExit(w.node.Context(context.Background()), pid, banyan.ErrKill)
				select {
				case err := <-ended:
					if !errors.Is(err, banyan.ErrKilled) {
						t.Error(err)
					}
				case <-time.After(time.Minute):
					t.Error("Run does not return")
				}
			})
		})
	}
}
