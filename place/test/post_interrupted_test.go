// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The context of a post expires at each moment of its commit. If it has committed, it must not wait for a poll.
func TestPostThatOutlastsItsContextIsDeliveredAtOnce(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		late := 0
		for limit := 100 * time.Microsecond; limit < 5*time.Millisecond; limit += 100 * time.Microsecond {
			var handled pace.Latch
			m := newPostedTurn(func(*fund, *banyan.Self) error {
				handled.Open()
				return nil
			})
			ctx, cancel := context.WithTimeout(c.On(0), limit)
			err := place.Post(ctx, funds.Of("a"), m)
			if err == nil && ctx.Err() != nil {
				late++
			}
			cancel()
			c.Pass(300 * time.Millisecond)
			if err == nil && !handled.IsOpen() {
				t.Fatalf("with a timeout of %v, the post has committed and has not been delivered", limit)
			}
		}
		if late == 0 {
			t.Error("no post has outlasted its context")
		}
	}, funds)
}
