// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// An interceptor rejects a cast with an error. One that forgets next must not pass for that.
func TestInterceptorThatSkipsACastStopsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := banyan.Start("a@sim", banyan.WithInterceptor(func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
			switch {
			case s.Handling && s.Message == any(bump{1}):
				return errors.New("forbidden")
			case s.Handling && s.Message == any(bump{3}):
				return nil
			}
			return next(ctx)
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(context.Background())
		l, a := spawnLab(t, n)
		watcher := banyantest.NewProbe(t, n)
		watcher.Do(func(self *banyan.Self) { self.Monitor(a.PID()) })
		for by := 1; by <= 3; by++ {
			if err := banyan.Cast(n.Context(t.Context()), a, bump{by}); err != nil {
				t.Fatal(err)
			}
		}
		if got := nextOf[int](t, l.infos); got != 2 {
			t.Errorf("got %d, want the cast after the rejected one", got)
		}
		if down := banyantest.Expect[banyan.Down](watcher, time.Second); !strings.Contains(down.Reason.Error(), "without calling next") {
			t.Errorf("the server has exited with %v", down.Reason)
		}
	})
}
