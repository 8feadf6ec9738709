// SPDX-License-Identifier: Apache-2.0

package etf

import "unsafe"

// cycle finds out on the way down into a value that it holds itself. It keeps one of the containers around the
// current one and moves to a deeper one whenever the depth has doubled (Brent's algorithm), so that a step costs a
// comparison and no memory, and a cycle is found after a few rounds.
type cycle struct {
	// Invariant: at, if not nil, is around whatever is entered at a greater depth than depth.
	at    unsafe.Pointer
	n     int   // its length; -1: a pointer
	of    *plan // of its elements; nil for generic terms
	depth int
}

// cycleFrom is the depth up to which nobody looks: nearly all values end before.
const cycleFrom = 32

// found is told of each container that is entered, at a depth above cycleFrom.
func (c *cycle) found(depth int, at unsafe.Pointer, n int, of *plan) bool {
	if depth <= c.depth || depth >= 2*c.depth {
		c.at = at
		c.n = n
		c.of = of
		c.depth = depth
		return false
	}
	return at != nil && at == c.at && n == c.n && of == c.of
}
