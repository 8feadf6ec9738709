// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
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
