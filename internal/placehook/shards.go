// SPDX-License-Identifier: Apache-2.0

package placehook

import "sync"

// minShards still gives each of three nodes several shards.
const minShards = 8

// FewShards makes the kinds of a test's cluster run with fewer shards than they declare. All nodes of the cluster have
// the same *FewShards in package nodelocal. It is safe for concurrent use.
type FewShards struct {
	swaps sync.Map // kind to ShardSwap
}

// ShardSwap exchanges two numbers of shards: the one that a kind was first declared with, and the one that it runs
// with. Other numbers stay as they are. So two builds disagree in a test exactly if they would in production.
type ShardSwap struct{ declared, reduced int }

// Apply converts a declared number of shards to the actual one, or back. The zero ShardSwap changes nothing.
func (s ShardSwap) Apply(n int) int {
	switch n {
	case s.declared:
		return s.reduced
	case s.reduced:
		return s.declared
	}
	return n
}

// Swap returns the swap of a kind, which the first call for that kind decides. stored is the number of shards that the
// kind began with in the database, or 0. A kind that was stored with all its shards, as in a backup, keeps them.
func (f *FewShards) Swap(kind string, declared, stored int) ShardSwap {
	swap := ShardSwap{declared, reduce(declared)}
	if stored != 0 && stored != swap.reduced {
		swap = ShardSwap{}
	}
	first, _ := f.swaps.LoadOrStore(kind, swap)
	return first.(ShardSwap)
}

// reduce returns a divisor of n, so that the kind can still be resharded to every multiple of n.
func reduce(n int) int {
	for few := minShards; few < n; few++ {
		if n%few == 0 {
			return few
		}
	}
	return n
}
