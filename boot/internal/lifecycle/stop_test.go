// SPDX-License-Identifier: Apache-2.0

package lifecycle

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/supervisor"
)

// flusher needs longer to stop than Node.Stop allows by default.
type flusher struct {
	name    string
	stopped chan<- string
}

func (f *flusher) Terminate(*banyan.Self, error) {
	<-time.After(8 * time.Second)
	f.stopped <- f.name
}

func TestTreesStopInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, stopped := banyantest.Node(t), make(chan string, 7)
		child := func(name string) supervisor.Spec {
			start := func(context.Context, *banyan.Self) (*flusher, error) { return &flusher{name, stopped}, nil }
			return supervisor.Worker(name, start, supervisor.Shutdown(20*time.Second))
		}
		tree := func(a, b string) *supervisor.Tree {
			return supervisor.New(a, supervisor.OneForOne, child(a), supervisor.New("inner", supervisor.OneForOne, child(b)))
		}
		_, err := banyan.Go(node, func(self *banyan.Self) error {
			_, first := tree("1", "2").Start(self, banyan.Linked())
			node.AtStop(func(context.Context) { stopped <- "h" })
			<-time.After(time.Second)
			_, second := tree("3", "4").Start(node)
			<-time.After(time.Second)
			err := errors.Join(first, second, app.Run(self, node, tree("5", "6")))
			<-self.Done()
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(3 * time.Second)
		stopTrees(node.Context(t.Context()), node)
		got := ""
		for len(stopped) > 0 {
			got += <-stopped
		}
		if got != "6543h21" {
			t.Errorf("they stopped in the order %s", got)
		}
	})
}

func TestStopReachesTreeThatIsRestarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, restarted := banyantest.Node(t), false
		top, err := supervisor.New("top", supervisor.OneForOne, supervisor.Worker("w", func(ctx context.Context, self *banyan.Self) (*int, error) {
			if restarted {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			restarted = true
			self.Go(func(context.Context) error {
				<-time.After(time.Second)
				return errors.New("the dependency is down")
			})
			return new(int), nil
		})).Start(node)
		harness.Check(t, err)
		<-time.After(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stopTrees(ctx, node)
		if _, alive := node.Info(top.PID()); alive {
			t.Error("the supervisor is still running")
		}
	})
}
