// SPDX-License-Identifier: Apache-2.0

package place

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/planner"
)

func TestShardsFollowLeadersWithinSlack(t *testing.T) {
	const shards = 96
	nodes := []banyan.Atom{"a", "b", "c"}
	members := []planner.Member{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	for _, test := range []struct {
		leaders    []banyan.Atom
		most, away int
	}{
		{[]banyan.Atom{"a", "a", "a", "b", "b", "b", "c", "c"}, 36, 0},
		{[]banyan.Atom{"a"}, 36, 60},
	} {
		rows := locality{group: func(shard int) uint64 { return uint64(shard % len(test.leaders)) }, holders: map[uint64][]banyan.Atom{}}
		for group, leader := range test.leaders {
			rows.holders[uint64(group)] = append([]banyan.Atom{leader}, nodes...)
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
			moves := evenOut(held(), members, nil, 1, rows)
			if len(moves) == 0 {
				moves = rows.swaps(held())
			}
			if len(moves) == 0 {
				moves = toLeaders(held(), members, nil, 1, rows)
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
