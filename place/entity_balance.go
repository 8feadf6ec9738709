// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/planner"
)

const (
	balanceAfter = 3 * time.Second // without a change among the nodes: in a rolling update nothing moves back and forth
	balanceEvery = time.Second
	balanceMoves = 4 // shards at one time
)

// balancer is the part of a kind's planner that gives a node its share of the shards after it has joined, and
// brings shards to their rows.
type balancer struct {
	nodes       []banyan.Atom
	since, last time.Time // since when nodes is the same; when next last looked
	burdens     burdens
	moving      bool // the last look has found something to move
}

// next returns the shards to move now. While any shard is on its way there are none.
func (b *balancer) next(s *treeState, see *sight, now time.Time) (changes []change) {
	if !b.moving && now.Sub(b.last) < balanceEvery*9/10 { // the planner's ticks are not exact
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
	shards := 0
	for _, c := range s.children {
		if c.wanted() {
			shards++
		}
	}
	b.burdens.look(see.members, nodes, shards, now)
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
	moves := evenOut(held, members, b.burdens.less, max(want.Size, 1), see.rows)
	if len(moves) == 0 && want.Apart == planner.Anywhere {
		maps.DeleteFunc(held, func(node banyan.Atom, _ []int) bool { return !slices.Contains(nodes, node) })
		if moves = see.rows.swaps(held); len(moves) == 0 {
			moves = toLeaders(held, members, b.burdens.less, max(want.Size, 1), see.rows)
		}
	}
	b.moving = len(moves) > 0
	for _, m := range moves {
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

// leaderSlack is by what part of its share a node may exceed that with shards whose groups it leads. Groups do not
// divide evenly among nodes, and a commit through another node takes a round of its own.
const leaderSlack = 8

// withinSlack reports whether a member may have more shards than its share, and so many more than now.
func withinSlack(held map[banyan.Atom][]int, members []planner.Member, less map[banyan.Atom]int, m planner.Member, more int) bool {
	shards, weights := 0, 0.0
	for _, other := range members {
		shards, weights = shards+len(held[other.Name]), weights+weightOf(other)
	}
	return less[m.Name] == 0 && float64((len(held[m.Name])+more)*leaderSlack)*weights <= float64(shards*(leaderSlack+1))*weightOf(m)
}

func weightOf(m planner.Member) float64 { return cmp.Or(max(m.Weight, 0), 1) }

// toLeaders moves shards to the leaders of their groups, as far as leaderSlack allows.
func toLeaders(held map[banyan.Atom][]int, members []planner.Member, less map[banyan.Atom]int, size int, rows locality) (moves []shardMove) {
	for _, from := range members {
		for _, shard := range slices.Clone(held[from.Name]) {
			i := slices.IndexFunc(members, func(m planner.Member) bool { return rows.leads(m.Name, shard) })
			if i < 0 || members[i].Name == from.Name || len(moves) == balanceMoves || rows.degraded {
				continue
			}
			to := members[i]
			if withinSlack(held, members, less, to, 1) && (to.Capacity == 0 || (len(held[to.Name])+1)*size <= to.Capacity) {
				moves = append(moves, shardMove{shard, to.Name})
				held[from.Name] = slices.DeleteFunc(held[from.Name], func(n int) bool { return n == shard })
				held[to.Name] = append(held[to.Name], shard)
			}
		}
	}
	return moves
}

// evenOut moves shards from the members that have the most for their weight to those that have the fewest and the
// capacity for one more of the given size. less is how many fewer than its share a member is to have.
func evenOut(held map[banyan.Atom][]int, members []planner.Member, less map[banyan.Atom]int, size int, rows locality) (moves []shardMove) {
	load := func(m planner.Member, more int) float64 {
		return float64(len(held[m.Name])+less[m.Name]+more) / weightOf(m)
	}
	for len(moves) < balanceMoves {
		byLoad := func(more int) []planner.Member {
			return slices.SortedStableFunc(slices.Values(members), func(a, b planner.Member) int { return cmp.Compare(load(a, more), load(b, more)) })
		}
		shard, from, to := -1, planner.Member{}, planner.Member{}
		takers := byLoad(1)
	search:
		for _, from = range slices.Backward(byLoad(0)) {
			for _, to = range takers {
				if len(held[from.Name]) == 0 || load(to, 1) >= load(from, 0) {
					break
				}
				if to.Capacity != 0 && (len(held[to.Name])+1)*size > to.Capacity {
					continue
				}
				best := rows.cheapest(held, from.Name, to.Name)
				if rows.leads(from.Name, best) && withinSlack(held, members, less, from, 0) {
					continue
				}
				// While a node is away, its shards stay with their replicas unless that overloads those.
				if !rows.degraded || rows.cost(rows.groupOf(best), to.Name) < costRemote || load(from, 0) > 2*load(to, 1) {
					shard = best
					break search
				}
			}
		}
		if shard < 0 {
			break
		}
		if slices.ContainsFunc(moves, func(m shardMove) bool { return m.shard == shard }) {
			break
		}
		moves = append(moves, shardMove{shard, to.Name})
		held[from.Name] = slices.DeleteFunc(held[from.Name], func(n int) bool { return n == shard })
		held[to.Name] = append(held[to.Name], shard)
	}
	return moves
}
