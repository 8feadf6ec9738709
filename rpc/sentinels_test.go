// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/rpc"
)

var (
	errSoldOut = errors.New("sold out")
	errClosed  = errors.New("closed for today")
)

func TestSentinelsMatchOnEveryNode(t *testing.T) {
	failure := fmt.Errorf("opera: %w", errors.Join(errSoldOut, io.EOF))
	for _, from := range []string{"a@sim", "b@sim"} {
		synctest.Test(t, func(t *testing.T) {
			sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			a := sim.Node("a@sim")
			check := func(what string, err error) {
				t.Helper()
				if !errors.Is(err, errSoldOut) || !errors.Is(err, io.EOF) || errors.Is(err, errClosed) {
					t.Errorf("%s from %s: %v does not match as the original does", what, from, err)
				}
			}
			results := map[banyan.Atom]error{"error": failure, "exit": rpc.Exit(failure), "shutdown": banyan.Shutdown(failure)}
			_, err := rpc.Start(a,
				rpc.Func1("shop", "buy", func(_ context.Context, how banyan.Atom) (int, error) { return 0, results[how] }),
				rpc.Func0("shop", "last", func(context.Context) ([]error, error) { return []error{failure}, nil }))
			if err != nil {
				t.Fatal(err)
			}
			ctx := sim.Node(from).Context(t.Context())
			for how := range results {
				_, err = rpc.Call[int](ctx, "a@sim", "shop", "buy", how)
				check("Call with "+string(how), err)
				_, err = rpc.BlockCall[int](ctx, "a@sim", "shop", "buy", how)
				check("BlockCall with "+string(how), err)
			}
			list, err := rpc.Call[[]error](ctx, "a@sim", "shop", "last")
			if err != nil {
				t.Fatal(err)
			}
			check("an error in a value", list[0])

			for _, reason := range []error{failure, banyan.Shutdown(failure)} {
				victim, err := banyan.Go(a, func(self *banyan.Self) error {
					_, _ = self.Receive(self)
					return reason
				})
				if err != nil {
					t.Fatal(err)
				}
				watcher := banyantest.NewProbe(t, sim.Node(from))
				watcher.Do(func(self *banyan.Self) {
					self.Monitor(victim)
					_ = banyan.Send(self, victim, etf.Atom("exit"))
				})
				down := banyantest.Expect[banyan.Down](watcher, time.Second)
				check("an exit reason", down.Reason)
				// A verdict on the reason would be taken for one on each call that the exit fails.
				if errclass.HasVerdict(down.Reason) {
					t.Errorf("from %s: the reason %v has a verdict", from, down.Reason)
				}
			}
		})
	}
}
