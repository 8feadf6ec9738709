// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/rpc"
)

func TestAbandonedCallsFreeTheirPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		server := rpc.New(rpc.MaxCalls(50))
		search := rpc.Func1("t", "search", func(ctx context.Context, prepare time.Duration) (bool, error) {
			<-time.After(prepare)
			if ctx.Err() != nil {
				t.Error("the function's own context was canceled")
			}
			ctx, cancel := rpc.WhileCallerWaits(ctx)
			defer cancel()
			<-ctx.Done()
			return false, nil
		})
		if err := errors.Join(server.Register(search), server.Start(c.Node("b@sim"))); err != nil {
			t.Fatal(err)
		}
		expectRunning := func(after string, want int) {
			<-time.After(3 * time.Second)
			if got := server.Running(); got != want {
				t.Errorf("%d functions run after %s, want %d", got, after, want)
			}
		}
		for i := range 60 {
			ctx := banyan.Within(c.Node([]string{"a@sim", "b@sim"}[i%2]).Context(t.Context()), time.Second)
			if _, err := rpc.Call[bool](ctx, "b@sim", "t", "search", time.Duration(i%3)*700*time.Millisecond); !errors.Is(err, banyan.ErrTimeout) {
				t.Fatal(err)
			}
		}
		expectRunning("timeouts", 0)

		ctx := c.Node("a@sim").Context(t.Context())
		rpc.Async[bool](ctx, "b@sim", "t", "search", time.Duration(0))
		if err := rpc.Cast(ctx, "b@sim", "t", "search", time.Duration(0)); err != nil {
			t.Fatal(err)
		}
		expectRunning("a call and a cast", 2)
		c.Kill("a@sim")
		expectRunning("the loss of their node", 1)
	})
}
