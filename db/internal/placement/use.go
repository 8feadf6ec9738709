// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"maps"
	"slices"
)

const (
	fade  = 0.8  // what counts of older uses at each look
	busy  = 50.0 // so many uses of late say where a group is used
	share = 0.75 // the part of them that comes from one node, if that is to lead
	calm  = 300  // looks without them, until the group is led where groups are spread to

	// A leader that is where the group is used stays there for less: so many uses, and such a part of them. Else
	// a group that two nodes use, or one with pauses, would go to and fro.
	stayBusy, stayShare = 10.0, 0.5
)

// Use is from which nodes a group was used of late. A use that comes from the node that leads saves a way over the
// network and back, so a group that one node uses most is led there. The zero Use is that of a new leader.
type Use struct {
	recent map[uint64]float64
	most   uint64 // the node that used it most when it was used last; 0: none did
	idle   int    // looks since then
}

// Look takes how often each node has used the group since the look before. leader is the node that leads.
func (u *Use) Look(leader uint64, uses map[uint64]int) {
	if u.recent == nil {
		u.recent = map[uint64]float64{}
	}
	for node := range u.recent {
		u.recent[node] *= fade
	}
	for node, n := range uses {
		u.recent[node] += float64(n)
	}
	all, top := 0.0, uint64(0)
	for _, node := range slices.Sorted(maps.Keys(u.recent)) {
		all += u.recent[node]
		if u.recent[node] > u.recent[top] {
			top = node
		}
	}
	switch {
	case all >= stayBusy && u.recent[leader] >= stayShare*all:
		u.most, u.idle = leader, 0
	case all < busy:
		u.idle++
		if u.idle >= calm {
			u.most = 0
		}
	case u.recent[top] >= share*all:
		u.most, u.idle = top, 0
	default:
		u.most = 0
	}
}

// Preferred is the voter, by node, that should lead a group: the one that uses it most, or else the first of
// homes, or else one of all, so that leaders are spread.
func (u *Use) Preferred(group uint64, voters []uint64, homes ...uint64) uint64 {
	for _, node := range append([]uint64{u.most}, homes...) {
		if node != 0 && slices.Contains(voters, node) {
			return node
		}
	}
	return Preferred(group, voters)
}
