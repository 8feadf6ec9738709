// SPDX-License-Identifier: Apache-2.0

package place

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/place/internal/planner"
)

// TestBurdenedNodeGivesShardsAway: a node that has far more to do than another one for half a minute gives some of its
// shards away, never more than half, and gets them back when that is long over. A short peak moves nothing.
func TestBurdenedNodeGivesShardsAway(t *testing.T) {
	nodes := []banyan.Atom{"a", "b", "c"}
	on := map[banyan.Atom][]int{}
	for i := range 96 {
		on[nodes[i%3]] = append(on[nodes[i%3]], i)
	}
	var b burdens
	now := time.Now()
	pass := func(d time.Duration, runnable ...int) (moves int) {
		members := make([]cluster.Member, len(nodes))
		for i, n := range nodes {
			members[i] = cluster.Member{Name: n, Load: cluster.Load{Runnable: runnable[i], Processors: 4}}
		}
		for end := now.Add(d); now.Before(end); now = now.Add(time.Second) {
			b.look(members, nodes, 96, now)
			moves += len(evenOut(on, []planner.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}, b.less, 1, locality{}))
		}
		return moves
	}
	if n := pass(time.Minute, 4, 3, 0); n != 0 {
		t.Errorf("all have little to do: %d moves", n)
	}
	if n := pass(20*time.Second, 100, 3, 2) + pass(5*time.Second, 4, 3, 2) + pass(20*time.Second, 100, 3, 2); n != 0 {
		t.Errorf("short peaks: %d moves", n)
	}
	pass(15*time.Second, 100, 3, 2)
	if n := len(on["a"]); n >= 32 || n < 26 {
		t.Errorf("after half a minute a has %d", n)
	}
	pass(10*time.Minute, 100, 3, 2)
	if n := len(on["a"]); n < 16 || n > 24 {
		t.Errorf("after ten minutes a has %d", n)
	}
	pass(time.Hour, 4, 3, 2)
	if n := len(on["a"]); n < 31 {
		t.Errorf("when it is over a has %d", n)
	}
	if n := pass(time.Minute, 100, 98, 97); n != 0 {
		t.Errorf("all have much to do: %d moves", n)
	}
}
