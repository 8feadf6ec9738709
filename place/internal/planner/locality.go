// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
)

// Locality says where the rows of a kind's shards are. The zero value is for a kind that has none in the database.
type Locality struct {
	Group func(shard int) uint64 // by the index among the tree's children
	// Holders are the usable nodes that should have a replica of each Raft group, its leader first.
	Holders map[uint64][]banyan.Atom
	// Gatherer is the node that leads all groups, and should hold all shards. It is "" while the cluster is spread.
	Gatherer banyan.Atom
	// Degraded says that a node which should have replicas is missing. It may soon be back, or be replaced.
	Degraded bool
}

// The costs of a shard on a node. Moving one shard to its leader outweighs moving another one away from a replica.
const (
	costLeader  = 0
	costReplica = 3
	costRemote  = 4
)

func (l Locality) groupOf(shard int) uint64 {
	if l.Group == nil {
		return 0
	}
	return l.Group(shard)
}

func (l Locality) cost(group uint64, node banyan.Atom) int {
	switch slices.Index(l.Holders[group], node) {
	case 0:
		return costLeader
	case -1:
		return costRemote
	}
	return costReplica
}

// leads reports whether a node should lead the group of a shard.
func (l Locality) leads(node banyan.Atom, shard int) bool {
	return l.cost(l.groupOf(shard), node) == costLeader
}

// count counts shards by their group.
func (l Locality) count(shards []int) map[uint64]int {
	count := map[uint64]int{}
	for _, shard := range shards {
		count[l.groupOf(shard)]++
	}
	return count
}

// swaps returns pairs of moves that bring shards closer to their rows, and leave each node as many as it has. held has
// the nodes that may take shards.
func (l Locality) swaps(held map[banyan.Atom][]int, limit int) (moves []shardMove) {
	cells := map[banyan.Atom]map[uint64][]int{}
	for node, shards := range held {
		cells[node] = map[uint64][]int{}
		for _, shard := range shards {
			cells[node][l.groupOf(shard)] = append(cells[node][l.groupOf(shard)], shard)
		}
	}
	take := func(from banyan.Atom, group uint64, to banyan.Atom) {
		list := cells[from][group]
		moves = append(moves, shardMove{list[0], to})
		cells[from][group] = list[1:]
		if len(list) == 1 {
			delete(cells[from], group)
		}
	}
	for _, from := range slices.Sorted(maps.Keys(cells)) {
		for _, group := range slices.Sorted(maps.Keys(cells[from])) {
			for _, to := range l.Holders[group] {
				gain := l.cost(group, from) - l.cost(group, to)
				loss := func(g uint64) int { return l.cost(g, from) - l.cost(g, to) }
				for gain > 0 && len(cells[from][group]) > 0 && len(cells[to]) > 0 && len(moves) < limit {
					back := slices.MinFunc(slices.Sorted(maps.Keys(cells[to])), func(a, b uint64) int { return cmp.Compare(loss(a), loss(b)) })
					if loss(back) >= gain {
						break
					}
					take(from, group, to)
					take(to, back, from)
				}
			}
		}
	}
	return moves
}

// gather permutes the nodes that were planned for shards, so that shards go to the leader of their group, or else to a
// replica, and each node has shards of few groups. Its commits then share transactions, and need no other node to
// begin. How many shards a node gets does not change.
func (s *Tree) gather(l Locality, lost map[*Child]bool, list []*Child, nodes []banyan.Atom) {
	type cell struct {
		group uint64
		node  banyan.Atom
	}
	group, held := map[*Child]uint64{}, map[cell]int{}
	for i, c := range s.Children {
		group[c] = l.groupOf(i)
		if s.placed(c) && !lost[c] {
			held[cell{group[c], c.Row.Node}]++
		}
	}
	var free []int
	quota := map[banyan.Atom]int{}
	for i, c := range list {
		if nodes[i] != "" && nodes[i] != c.Row.Node && c.Row.To == "" && len(c.failed)+len(c.unknown) == 0 {
			free = append(free, i)
			quota[nodes[i]]++
		}
	}
	names := slices.Sorted(maps.Keys(quota))
	for _, limit := range []int{costLeader, costReplica, costRemote} {
		free = slices.DeleteFunc(free, func(i int) bool {
			g := group[list[i]]
			node := slices.MinFunc(names, func(a, b banyan.Atom) int {
				return cmp.Or(cmp.Compare(l.cost(g, a), l.cost(g, b)), cmp.Compare(held[cell{g, b}], held[cell{g, a}]))
			})
			if l.cost(g, node) > limit {
				return false
			}
			nodes[i] = node
			held[cell{g, node}]++
			quota[node]--
			if quota[node] == 0 {
				names = slices.DeleteFunc(names, func(n banyan.Atom) bool { return n == node })
			}
			return true
		})
	}
}

// cheapest returns the shard that is best moved from one node to another.
func (l Locality) cheapest(held map[banyan.Atom][]int, from, to banyan.Atom) int {
	giver, taker := l.count(held[from]), l.count(held[to])
	return slices.MaxFunc(held[from], func(a, b int) int {
		ga, gb := l.groupOf(a), l.groupOf(b)
		return cmp.Or(cmp.Compare(l.cost(ga, from)-l.cost(ga, to), l.cost(gb, from)-l.cost(gb, to)),
			cmp.Compare(taker[ga], taker[gb]), cmp.Compare(giver[gb], giver[ga]), cmp.Compare(a, b))
	})
}
