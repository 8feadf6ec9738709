// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
)

func TestShardsFollowLeadersWithinSlack(t *testing.T) {
	const shards = 96
	nodes := []banyan.Atom{"a", "b", "c"}
	members := []Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	for _, test := range []struct {
		leaders    []banyan.Atom
		most, away int
	}{
		{[]banyan.Atom{"a", "a", "a", "b", "b", "b", "c", "c"}, 36, 0},
		{[]banyan.Atom{"a"}, 36, 60},
	} {
		rows := Locality{Group: func(shard int) uint64 { return uint64(shard % len(test.leaders)) }, Holders: map[uint64][]banyan.Atom{}}
		for group, leader := range test.leaders {
			rows.Holders[uint64(group)] = append([]banyan.Atom{leader}, nodes...)
		}
		at := make([]banyan.Atom, shards)
		for shard := range at {
			at[shard] = nodes[shard%3]
		}
		held := func() map[banyan.Atom][]int {
			held := map[banyan.Atom][]int{}
			for shard, node := range at {
				held[node] = append(held[node], shard)
			}
			return held
		}
		for step := 0; ; step++ {
			moves := evenOut(held(), members, nil, 1, rows, 4)
			if len(moves) == 0 {
				moves = rows.swaps(held(), 4)
			}
			if len(moves) == 0 {
				moves = toLeaders(held(), members, nil, 1, rows, 4)
			}
			if len(moves) == 0 {
				break
			} else if step == shards {
				t.Fatalf("leaders %v: the shards keep moving", test.leaders)
			}
			for _, m := range moves {
				at[m.shard] = m.to
			}
		}
		away := 0
		for shard, node := range at {
			if !rows.leads(node, shard) {
				away++
			}
		}
		if most := max(len(held()["a"]), len(held()["b"]), len(held()["c"])); most != test.most || away != test.away {
			t.Errorf("leaders %v: a node has %d shards, and %d are not at their leader; want %d and %d", test.leaders, most, away, test.most, test.away)
		}
	}
}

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
			moves += len(evenOut(on, []Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}, b.less, 1, Locality{}, 4))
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
