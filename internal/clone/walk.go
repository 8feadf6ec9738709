// SPDX-License-Identifier: Apache-2.0

package clone

import (
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// maxDepth bounds the stack: a level takes some hundred bytes, and Go gives up at one gigabyte.
const maxDepth = 100_000

const (
	fewPlaces  = 8      // most messages hold no more, and a scan is faster than an index here
	keptPlaces = 16_384 // a walk that has met more is not reused
)

// walk is the state of one Copy or Size. It is used by one goroutine at a time. A copy whose plan has no use for one,
// and that does not measure, has a nil walk.
type walk struct {
	root  any //lint:any what Any copies in place, here so that its address needs no allocation
	depth int
	seen  []seen
	// index is a hash table with linear probing, whose values are positions in seen plus one. It is empty up to
	// fewPlaces. Otherwise its length is a power of two, and at least twice that of seen.
	index []int32

	measures bool // the copy adds to size
	size     int
	metCode  bool // Size has met an interface whose value has Plan.runsCode
}

// place is one thing in memory: where, how long (slices), and as what. The first field of a struct lies where the struct
// does, hence the plan.
type place struct {
	at   unsafe.Pointer
	len  int
	plan *Plan
}

type seen struct {
	place
	made unsafe.Pointer
}

var walks = sync.Pool{New: func() any { return new(walk) }}

// find returns the copy of what is at a place. Size stores nil: it only asks whether it was there.
func (w *walk) find(p place) (unsafe.Pointer, bool) {
	if len(w.index) == 0 {
		for i := range w.seen {
			if w.seen[i].place == p {
				return w.seen[i].made, true
			}
		}
		return nil, false
	}
	if position := *w.slot(p); position != 0 {
		return w.seen[position-1].made, true
	}
	return nil, false
}

// slot returns the element of index that has a place, or the free one where it belongs.
func (w *walk) slot(p place) *int32 {
	mask := len(w.index) - 1
	hash := (uint64(uintptr(p.at)) + uint64(p.len)) * 0x9e3779b97f4a7c15
	for i := int(hash >> bits.LeadingZeros64(uint64(mask))); ; i = (i + 1) & mask {
		if position := w.index[i]; position == 0 || w.seen[position-1].place == p {
			return &w.index[i]
		}
	}
}

// note remembers a copy, before it is filled: what it holds may lead back to it.
func (w *walk) note(p place, made unsafe.Pointer) {
	w.seen = append(w.seen, seen{p, made})
	switch n := len(w.seen); {
	case n <= fewPlaces:
	case 2*n <= len(w.index):
		*w.slot(p) = int32(n)
	default:
		size := 4 << bits.Len(uint(n))
		w.index = slices.Grow(w.index[:0], size)[:size]
		clear(w.index)
		for i := range w.seen {
			*w.slot(w.seen[i].place) = int32(i + 1)
		}
	}
}

// enter goes one level down, leave comes back.
func (w *walk) enter() bool { w.depth++; return w.depth <= maxDepth }
func (w *walk) leave()      { w.depth-- }

func (w *walk) measuring() bool { return w != nil && w.measures }

// count adds the memory of something that a copy has allocated.
func (w *walk) count(bytes int) {
	if w != nil {
		w.size += bytes
	}
}

// countBelow adds all that a value refers to. It is for values whose copy does not visit their parts.
func (w *walk) countBelow(p *Plan, value unsafe.Pointer) {
	if w.measuring() && p.extra != nil {
		w.size += p.extra(nil, value)
	}
}

// release empties w, so that it keeps no message alive.
func (w *walk) release() {
	if len(w.seen) > keptPlaces {
		return
	}
	clear(w.seen)
	*w = walk{seen: w.seen[:0], index: w.index[:0]}
	walks.Put(w)
}
