// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	balanceAfter = 3 * time.Second // without a change among the nodes: in a rolling update nothing moves back and forth
	balanceEvery = time.Second
	balanceMoves = 4 // shards at one time
)

// balancer is the part of a kind's planner that gives a node its share of the shards after it has joined.
type balancer struct {
	nodes       []banyan.Atom
	since, last time.Time // since when nodes is the same; when next last looked
	burdens     burdens
}

// next returns the shards to move now. While any shard is on its way there are none.
func (b *balancer) next(s *treeState, see *sight, now time.Time) (changes []change) {
	if now.Sub(b.last) < balanceEvery*9/10 { // the planner's ticks are not exact
		return nil
	}
	b.last = now
	want := s.t.children[0].want
	var members []planner.Member
	var nodes []banyan.Atom
	for _, m := range see.members {
		if member := memberOf(m); see.agents[m.Name] != 0 && m.Usable() && want.Suits(member) == nil {
			members, nodes = append(members, member), append(nodes, m.Name)
		}
	}
	if !slices.Equal(nodes, b.nodes) {
		b.nodes, b.since, b.burdens = nodes, now, burdens{}
	}
	b.burdens.look(see.members, nodes, len(s.children), now)
	if now.Sub(b.since) < balanceAfter || see.updated != nil || s.head.Rest != restNone {
		return nil
	}
	held := map[banyan.Atom][]int{}
	for i, c := range s.children {
		switch {
		case !c.wanted() || c.nowhere:
		case !s.running(c) || c.sentTo(see):
			return nil
		default:
			held[c.row.Node] = append(held[c.row.Node], i)
		}
	}
	for _, m := range evenOut(held, members, b.burdens.less, max(want.Size, 1), len(s.children)) {
		c := s.children[m.shard]
		row := c.row
		row.To = m.to
		changes = append(changes, change{c, row})
	}
	return changes
}

type shardMove struct {
	shard int
	to    banyan.Atom
}

// evenOut moves shards from the members that have the most for their weight to those that have the fewest and the
// capacity for one more of the given size. less is how many fewer than its share a member is to have.
func evenOut(held map[banyan.Atom][]int, members []planner.Member, less map[banyan.Atom]int, size, shards int) (moves []shardMove) {
	load := func(m planner.Member, more int) float64 {
		return float64(len(held[m.Name])+less[m.Name]+more) / cmp.Or(max(m.Weight, 0), 1)
	}
	for len(moves) < balanceMoves {
		var from, to *planner.Member
		for i, m := range members {
			if len(held[m.Name]) > 0 && (from == nil || load(m, 0) > load(*from, 0)) {
				from = &members[i]
			}
			fits := m.Capacity == 0 || (len(held[m.Name])+1)*size <= m.Capacity
			if fits && (to == nil || load(m, 1) < load(*to, 1)) {
				to = &members[i]
			}
		}
		if from == nil || to == nil || load(*to, 1) >= load(*from, 0) {
			break
		}
		giver, taker := countGroups(held[from.Name], shards), countGroups(held[to.Name], shards)
		shard := slices.MaxFunc(held[from.Name], func(a, b int) int {
			ga, gb := store.GroupOf(a, shards), store.GroupOf(b, shards)
			return cmp.Or(cmp.Compare(taker[ga], taker[gb]), cmp.Compare(giver[gb], giver[ga]), cmp.Compare(a, b))
		})
		if slices.ContainsFunc(moves, func(m shardMove) bool { return m.shard == shard }) {
			break
		}
		moves = append(moves, shardMove{shard, to.Name})
		held[from.Name] = slices.DeleteFunc(held[from.Name], func(n int) bool { return n == shard })
		held[to.Name] = append(held[to.Name], shard)
	}
	return moves
}

// countGroups counts shards by their Raft group.
func countGroups(list []int, shards int) map[int]int {
	count := map[int]int{}
	for _, shard := range list {
		count[store.GroupOf(shard, shards)]++
	}
	return count
}

// gather permutes the nodes that were planned for shards, so that each node has shards of few Raft groups. Its commits
// then share more transactions, and the group's leader moves to it. How many shards a node gets does not change.
func (s *treeState) gather(lost map[*childState]bool, list []*childState, nodes []banyan.Atom) {
	type cell struct {
		group int
		node  banyan.Atom
	}
	group, held := map[*childState]int{}, map[cell]int{}
	for i, c := range s.children {
		if group[c] = store.GroupOf(i, len(s.children)); s.placed(c) && !lost[c] {
			held[cell{group[c], c.row.Node}]++
		}
	}
	var free []int
	quota := map[banyan.Atom]int{}
	for i, c := range list {
		if nodes[i] != "" && nodes[i] != c.row.Node && c.row.To == "" && len(c.failed)+len(c.unknown) == 0 {
			free = append(free, i)
			quota[nodes[i]]++
		}
	}
	names := slices.Sorted(maps.Keys(quota))
	for _, i := range free {
		g := group[list[i]]
		node := slices.MaxFunc(names, func(a, b banyan.Atom) int { return cmp.Compare(held[cell{g, a}], held[cell{g, b}]) })
		nodes[i] = node
		held[cell{g, node}]++
		if quota[node]--; quota[node] == 0 {
			names = slices.DeleteFunc(names, func(n banyan.Atom) bool { return n == node })
		}
	}
}
