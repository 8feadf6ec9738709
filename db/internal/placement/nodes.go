// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"cmp"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// State says what a node is to the groups.
type State byte

// The states.
const (
	Up      State = iota + 1 // it takes part
	Dead                     // it has been silent for long: it is replaced where another node can take its place, and Up again once it is heard
	Leaving                  // it is being taken away, and is replaced in any case; it learns the meta group until it is Gone
	Gone                     // it never comes back: it has left, or its store is lost
)

// String is a word for the state.
func (s State) String() string {
	switch s {
	case Up:
		return "up"
	case Dead:
		return "dead"
	case Leaving:
		return "leaving"
	case Gone:
		return "gone"
	}
	return "unknown"
}

// Node is a node and the store that it keeps its replicas in.
type Node struct {
	ID, Store uint64
	State     State
	Zone      string
	Machine   string
	// Ends says that the node is stopping gracefully, or has. It keeps its replicas, but others vote if they can.
	Ends bool
	// Done says that it Ends and has saved all it had. It is kept waiting only as long as others need its vote.
	Done bool
	// Silent says that the node that plans does not hear it.
	Silent bool
	// Home says that the node should lead the group: see Homes.
	Home bool
}

// Want is where a group's replicas should be: node ids, each list in the order of preference.
type Want struct{ Voters, Learners []uint64 }

// meta is the group that every node has a replica of.
const meta = 1

// Rule says how many replicas a group has. The zero Rule is none.
type Rule struct {
	// Copies is how many nodes have a replica, as far as there are so many: an odd number, and all of them vote. With an even number of nodes below it one of them
	// learns, since it would make no majority larger.
	Copies int
	// All: besides, all other nodes have a learner.
	All bool
}

// Meta is the rule of the meta group.
var Meta = Rule{Copies: 5, All: true}

// Voters is how many voters a group has among so many nodes.
func (r Rule) Voters(nodes int) int {
	n := min(r.Copies, nodes)
	return max(n-(n+1)%2, 1)
}

// Of works out where a group's replicas should be, given who leads it and who votes now, by node.
func Of(group uint64, rule Rule, nodes []Node, leader uint64, voters []uint64) (w Want) {
	var up, dead []Node
	var home uint64
	for _, n := range nodes {
		if n.Home {
			home = n.ID
		}
		switch {
		case n.State == Up:
			up = append(up, n)
		case n.State == Dead:
			dead = append(dead, n)
		case n.State == Leaving && group == meta: // it leads other groups until they are moved, and must know where to
			w.Learners = append(w.Learners, n.ID)
		}
	}
	order(up, group, home)
	order(dead, group, home)
	holders := up
	if !rule.All {
		holders = pick(nil, up, rule.Copies)
	}
	chosen := rule.choose(up, dead, holders, leader, voters)
	for _, n := range chosen {
		w.Voters = append(w.Voters, n.ID)
	}
	for _, n := range holders {
		if !slices.Contains(chosen, n) {
			w.Learners = append(w.Learners, n.ID)
		}
	}
	return w
}

// choose returns the voters. holders are the nodes among up that should have a replica.
func (r Rule) choose(up, dead, holders []Node, leader uint64, voters []uint64) []Node {
	ends := func(n Node) bool { return n.Ends }
	serving := slices.DeleteFunc(slices.Clone(up), ends)
	pool := slices.DeleteFunc(slices.Clone(holders), ends)
	least := min(3, r.Copies)
	if len(pool) < len(holders) { // a vote must not go to a node that cannot use it
		coldsort.Stable(serving, bySilence)
		coldsort.Stable(pool, bySilence)
		if heard := slices.IndexFunc(pool, func(n Node) bool { return n.Silent }); heard >= 0 {
			pool = pool[:min(len(pool), max(heard+1-heard%2, least))]
		}
		pool = pick(pool, serving, least)
	}
	chosen := pick(nil, pool, r.Voters(len(pool)))
	// A voter that may come back is better than none.
	absent := slices.DeleteFunc(slices.Concat(up, dead), func(n Node) bool {
		return n.State == Up && !n.Ends || !slices.Contains(voters, n.ID)
	})
	coldsort.Stable(absent, func(a, b Node) int { return cmp.Or(cmp.Compare(btoi(a.Done), btoi(b.Done)), bySilence(a, b)) })
	switch missing := least - len(pool); {
	case missing > 0 && len(absent) >= missing:
		return append(pool, absent[:missing]...)
	case missing > 0 && r.Copies > 1: // a single voter that works is not moved for the order's sake
		return lone(slices.Concat(pool, absent), leader)
	case len(pool)%2 == 0 && len(pool) < r.Copies:
		if i := slices.IndexFunc(absent, func(n Node) bool { return !n.Ends }); i >= 0 {
			return append(pool, absent[i])
		}
	}
	return chosen
}

func bySilence(a, b Node) int { return cmp.Compare(btoi(a.Silent), btoi(b.Silent)) }

// lone returns the best of the nodes as the only voter.
func lone(nodes []Node, leader uint64) []Node {
	if len(nodes) == 0 {
		return nil
	}
	return []Node{slices.MinFunc(nodes, func(a, b Node) int {
		return cmp.Or(cmp.Compare(btoi(a.Ends), btoi(b.Ends)), cmp.Compare(btoi(b.ID == leader), btoi(a.ID == leader)))
	})}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Preferred is the voter, by node, that should lead a group, so that leaders are spread: they go round the voters by rising ids.
func Preferred(group uint64, voters []uint64) uint64 {
	if len(voters) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(voters))
	return s[group%uint64(len(s))]
}
