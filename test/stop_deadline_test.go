// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
)

func TestStopFollowsLaterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := banyantest.Node(t)
		finished := false
		node.AtStop(func(ctx context.Context) {
			<-time.After(20 * time.Second)
			finished = ctx.Err() == nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := node.Stop(ctx); err != nil || !finished {
			t.Errorf("the hook was cut short: %v", err)
		}
	})
}
