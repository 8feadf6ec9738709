// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"cmp"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// hash is the same everywhere and for ever: groups would move about if it changed.
func hash(group, node uint64) uint64 {
	x := group*0x9e3779b97f4a7c15 ^ node*0xd6e8feb86659fd93
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// order sorts nodes by their claim to a replica of a group. With a home, that node is first and the others follow it
// around a ring, so all groups of one home have the same followers. Without one it is rendezvous hashing.
func order(nodes []Node, group, home uint64) {
	rank := func(n Node) uint64 {
		if home != 0 {
			return hash(0, n.ID) - hash(0, home)
		}
		return ^hash(group, n.ID)
	}
	coldsort.Sort(nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID)) })
}

// pick appends nodes to chosen until it has n. Each is the first of those whose zone has the fewest so far, and among
// these, whose machine has.
func pick(chosen, nodes []Node, n int) []Node {
	inZone, onMachine := map[string]int{}, map[string]int{}
	for _, c := range chosen {
		inZone[c.Zone]++
		onMachine[c.Machine]++
	}
	left := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return slices.Contains(chosen, n) })
	for len(chosen) < n && len(left) > 0 {
		next := slices.MinFunc(left, func(a, b Node) int {
			return cmp.Or(cmp.Compare(inZone[a.Zone], inZone[b.Zone]), cmp.Compare(onMachine[a.Machine], onMachine[b.Machine]))
		})
		chosen, left = append(chosen, next), slices.DeleteFunc(left, func(n Node) bool { return n == next })
		inZone[next.Zone]++
		onMachine[next.Machine]++
	}
	return chosen
}

// Homes gives each group the node that should lead it. The numbers of groups of any two nodes differ by at most one,
// and few groups change their home when a node comes or goes.
func Homes(groups []uint64, nodes []Node) map[uint64]uint64 {
	type pair struct{ group, node, hash uint64 }
	var pairs []pair
	up := 0
	for _, n := range nodes {
		if n.State != Up {
			continue
		}
		up++
		for _, g := range groups {
			pairs = append(pairs, pair{g, n.ID, hash(g, n.ID)})
		}
	}
	coldsort.Sort(pairs, func(a, b pair) int { return cmp.Compare(b.hash, a.hash) })
	homes, load := map[uint64]uint64{}, map[uint64]int{}
	for limit := len(groups) / max(up, 1); up > 0 && len(homes) < len(groups); limit++ {
		for _, p := range pairs {
			if homes[p.group] == 0 && load[p.node] < limit {
				homes[p.group] = p.node
				load[p.node]++
			}
		}
	}
	return homes
}
