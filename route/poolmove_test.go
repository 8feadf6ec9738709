// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
)

// errand is answered by a goroutine of the clerk, after a time.
type errand struct{ Takes time.Duration }

func (m errand) Call(_ *clerk, self *banyan.Self) (bool, error) {
	reply := banyan.Defer[bool](self)
	self.Go(func(ctx context.Context) error {
		select {
		case <-time.After(m.Takes):
			_ = reply.Reply(true)
		case <-ctx.Done():
		}
		return nil
	})
	return false, nil
}

// A worker that is moved gives the replies that it has deferred, and ends then. One that never does ends all the same.
func TestMovedWorkerGivesDeferredReplies(t *testing.T) {
	for _, takes := range []time.Duration{3 * time.Second, time.Hour} {
		bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
			a, _ := pool(t, c, 1)
			time.AfterFunc(10*time.Millisecond, func() { a.SetDraining(true) })
			r := route.New(a, route.Workers[*clerk]("clerk", ""))
			_, err := banyan.Call(outside(a), r, errand{takes}, banyan.Timeout(time.Minute))
			if (err == nil) != (takes < time.Minute) {
				t.Errorf("an errand of %v: %v", takes, err)
			}
			sleep(time.Second)
			expectSpread(t, a, 0, 1, 0, 0)
			if left := explain(t, a).Leaving; len(left) > 0 {
				t.Errorf("an errand of %v: %v has not ended", takes, left)
			}
		})
	}
}
