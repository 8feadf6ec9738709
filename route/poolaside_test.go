// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// badNodes has the nodes on which a fragile worker crashes soon after its start.
var badNodes sync.Map

func newFragile(_ context.Context, self *banyan.Self) (*clerk, error) {
	if _, bad := badNodes.Load(self.Node().Name()); bad {
		banyan.CastAfter[*clerk](self, time.Millisecond, crash{})
	}
	return &clerk{}, nil
}

func newSlow(context.Context, *banyan.Self) (*clerk, error) {
	<-time.After(8 * time.Second)
	return &clerk{}, nil
}

// supervisePool starts a pool that is not restarted, and returns a function that counts its workers by node.
func supervisePool(t *testing.T, a *banyan.Node, pool supervisor.Spec) (workers func() string) {
	pool.Restart = supervisor.Temporary
	if _, err := supervisor.New("top", supervisor.OneForOne, pool).Start(a); err != nil {
		t.Fatal(err)
	}
	return func() string {
		placement, err := route.Explain(outside(a), banyan.At[*route.PoolServer](banyan.Atom(pool.ID), ""))
		if err != nil {
			return "exited"
		}
		counts := map[string]int{}
		for _, s := range placement.Slots {
			counts[strings.TrimSuffix(string(s.PID.Node), "@sim")]++
		}
		return fmt.Sprint(counts)
	}
}

func TestPoolSetsBadNodesAside(t *testing.T) {
	for bad, want := range map[string]string{"b": "map[a:4 c:4 d:4]", "ac": "map[b:6 d:6]", "abcd": "exited"} {
		bubble(t, 1, four, func(t *testing.T, c *banyantest.Sim) {
			for _, node := range bad {
				badNodes.Store(banyan.Atom(string(node)+"@sim"), true)
			}
			workers := supervisePool(t, c.Node("a@sim"), route.Pool("fragile", newFragile, 12))
			sleep(2 * time.Minute)
			if got := workers(); got != want {
				t.Errorf("with the bad nodes %s: got %s, want %s", bad, got, want)
			}
			badNodes.Clear()
			sleep(2 * time.Minute)
			if got := workers(); want != "exited" && got != "map[a:3 b:3 c:3 d:3]" {
				t.Errorf("after the repair of %s: got %s", bad, got)
			}
		})
	}
}

func TestSlowConstructorOnAnotherNode(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		if got := supervisePool(t, c.Node("a@sim"), route.Pool("slow starter", newSlow, 2))(); got != "map[a:1 b:1]" {
			t.Error(got)
		}
		hasty := route.Pool("hasty", newSlow, 1, route.StartTimeout(time.Second))
		if _, err := supervisor.New("top", supervisor.OneForOne, hasty).Start(c.Node("a@sim")); !errors.Is(err, banyan.ErrTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
		sleep(10 * time.Second)
	})
}
