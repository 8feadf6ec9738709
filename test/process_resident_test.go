// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/onenode"
)

// halfCanceled is a context whose cancellation has not reached its children yet.
type halfCanceled struct{ context.Context }

func (halfCanceled) Err() error { return context.Canceled }

func TestInternalProcessThatStopsWithItsOwnerIsNotRestarted(t *testing.T) {
	onenode.Run(t, func(t *testing.T, n *banyan.Node, _ *onenode.Log) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		starts := 0
		wait, err := friend.Of[banyan.Node]().KeepRunning(halfCanceled{ctx}, n, "watcher", func() (banyan.PID, error) {
			starts++
			return banyan.Go(n, func(*banyan.Self) error { return nil })
		})
		wait()
		if err != nil || starts != 1 {
			t.Errorf("%d starts: %v", starts, err)
		}
	})
}
