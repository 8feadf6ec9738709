// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

// That another node stops is one failed start like any other.
func TestStartThatFailsAsAnotherNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := n.Context(t.Context())
		var starts atomic.Int32
		start := func(context.Context, *banyan.Self) (*farmer, error) {
			if starts.Add(1) == 2 {
				return nil, fmt.Errorf("asking the node of the stock: %w", banyan.ErrNodeStopped)
			}
			return &farmer{}, nil
		}
		sup, err := supervisor.New("top", supervisor.OneForOne, supervisor.Intensity(5, time.Minute),
			supervisor.Worker("farmer", start, supervisor.With(banyan.Name("farmer")))).Start(n)
		if err != nil {
			t.Fatal(err)
		}
		if err := banyan.Cast(ctx, banyan.At[*farmer]("farmer", ""), poison{}); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if list, err := supervisor.Which(ctx, sup); err != nil || !list[0].Running() {
			t.Errorf("the child is not started again: %v, %v", list, err)
		}
	})
}

// loseTouch ends a farmer with an error that wraps the loss of some other link.
type loseTouch struct{}

func (loseTouch) Cast(*farmer, *banyan.Self) error {
	return fmt.Errorf("asking the stock: %w", banyan.ErrNoConnection)
}

func init() { banyan.RegisterCast[loseTouch]("lose_touch") }

// A child that crashes because it has lost a third node has crashed: its own node is there.
func TestCrashOverALostLinkIsNoNodeLoss(t *testing.T) {
	for _, loss := range []supervisor.NodeLoss{supervisor.LossIgnored, supervisor.LossEscalates} {
		synctest.Test(t, func(t *testing.T) {
			a := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim")).Node("a@sim")
			ctx := a.Context(t.Context())
			sup, err := supervisor.New("top", supervisor.OneForOne,
				supervisor.WorkerAt("farmer", []banyan.Atom{"b@sim"}, "supervisor_test.farmer", loss)).Start(a)
			if err != nil {
				t.Fatal(err)
			}
			list, err := supervisor.Which(ctx, sup)
			if err != nil {
				t.Fatal(err)
			}
			child, err := banyan.RefOf[*farmer](a, list[0].PID)
			if err := errors.Join(err, banyan.Cast(ctx, child, loseTouch{})); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
			if list, err := supervisor.Which(ctx, sup); err != nil || !list[0].Running() || list[0].Restarts != 1 {
				t.Errorf("NodeLoss %d: the child is not restarted: %v, %v", loss, list, err)
			}
		})
	}
}
