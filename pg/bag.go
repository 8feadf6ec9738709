// SPDX-License-Identifier: Apache-2.0

package pg

import "slices"

// maxSearch is the most items that a bag searches. Most bags are that small, and need no memory for an index.
const maxSearch = 32

// bag is an unordered list that may contain duplicates. Adding or removing an item takes amortized constant time.
type bag[T comparable] struct {
	items []T
	index *bagIndex[T] // nil until an item is removed from more than maxSearch
}

func (b *bag[T]) add(items ...T) {
	b.items = append(b.items, items...)
	if b.index != nil {
		b.index.extend(items)
	}
}

// remove removes one occurrence of item, and reports whether there was one.
func (b *bag[T]) remove(item T) bool {
	i := b.find(item)
	if i < 0 {
		return false
	}
	last := len(b.items) - 1
	if last < maxSearch/2 { // well below maxSearch, so that a bag of that size is not indexed over and over
		b.index = nil
	}
	if x := b.index; x != nil {
		x.unlink(item, i)
		if i != last {
			x.unlink(b.items[last], last)
			x.link(b.items[last], i)
		}
		x.chain = x.chain[:last]
	}
	b.items[i] = b.items[last]
	b.items = slices.Delete(b.items, last, last+1)
	return true
}

// find returns a position of item, or -1.
func (b *bag[T]) find(item T) int {
	if b.index == nil {
		n := len(b.items)
		if n <= maxSearch {
			return slices.Index(b.items, item)
		}
		b.index = &bagIndex[T]{heads: make(map[T]int, n), chain: make([]neighbors, 0, n)}
		b.index.extend(b.items)
	}
	return b.index.head(item)
}

// bagIndex keeps the positions of equal items in a doubly linked list, because a process may join a group many times.
type bagIndex[T comparable] struct {
	heads map[T]int
	chain []neighbors // parallel to bag.items
}

// neighbors are positions of equal items, or -1.
type neighbors struct{ prev, next int }

func (x *bagIndex[T]) head(item T) int {
	if i, ok := x.heads[item]; ok {
		return i
	}
	return -1
}

func (x *bagIndex[T]) extend(items []T) {
	for _, item := range items {
		x.chain = append(x.chain, neighbors{})
		x.link(item, len(x.chain)-1)
	}
}

func (x *bagIndex[T]) link(item T, i int) {
	next := x.head(item)
	if next >= 0 {
		x.chain[next].prev = i
	}
	x.chain[i] = neighbors{prev: -1, next: next}
	x.heads[item] = i
}

func (x *bagIndex[T]) unlink(item T, i int) {
	n := x.chain[i]
	if n.next >= 0 {
		x.chain[n.next].prev = n.prev
	}
	switch {
	case n.prev >= 0:
		x.chain[n.prev].next = n.next
	case n.next >= 0:
		x.heads[item] = n.next
	default:
		delete(x.heads, item)
	}
}
