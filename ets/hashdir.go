// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"hash/maphash"
	"sync/atomic"
)

const (
	hashMost  = 384 // rows of a hashed block: as many as there is room for in 512 places
	hashFew   = hashMost / 8
	hashDepth = 4 // 16 blocks at least, so that small tables have several locks

	hashDeepest = 28 // a hash that does not spread must not fill memory with directory
)

// hashDir finds blocks by the first bits of the key's hash: extendible hashing. It grows by halving one block at a time,
// so no insert ever pays for a whole table.
type hashDir[K comparable, V any] struct {
	hash  func(K) uint64
	none  *hashed[K, V]                   // no rows; never written
	index atomic.Pointer[hashIndex[K, V]] // copy on write, under the table's structure lock
	// pairs counts, for each depth, the splits into that depth that no join has undone. Under the structure lock.
	pairs [hashDeepest + 1]int
}

// hashIndex is never changed but for entries of a block that is being replaced. Invariant: blocks[i] has the prefix i in its
// first depth bits.
type hashIndex[K comparable, V any] struct {
	shift  uint8 // 64 - the number of bits that are looked at
	blocks []atomic.Pointer[block[K, V]]
}

func newHashDir[K comparable, V any]() *hashDir[K, V] {
	seed := maphash.MakeSeed()
	d := &hashDir[K, V]{hash: func(k K) uint64 { return maphash.Comparable(seed, k) }}
	d.none = &hashed[K, V]{tags: noTags, hash: d.hash}
	d.clear(0)
	return d
}

func (d *hashDir[K, V]) clear(epoch uint64) { d.reset(hashDepth, epoch) }

func (d *hashDir[K, V]) release(epoch uint64) { d.reset(0, epoch) }

// reset replaces all blocks by empty ones of a depth. Many tables stay small, so the blocks are allocated together, and
// share their rows until they are written.
func (d *hashDir[K, V]) reset(depth uint8, epoch uint64) {
	x := &hashIndex[K, V]{shift: 64 - depth, blocks: make([]atomic.Pointer[block[K, V]], 1<<depth)}
	blocks := make([]block[K, V], 1<<depth)
	for i := range blocks {
		b := &blocks[i]
		b.place(uint64(i)<<x.shift, depth)
		b.rows, b.shared, b.epoch = d.none, true, epoch
		x.blocks[i].Store(b)
	}
	clear(d.pairs[:])
	d.index.Store(x)
}

func (d *hashDir[K, V]) block(prefix uint64, depth uint8, size int, epoch uint64) *block[K, V] {
	b := &block[K, V]{rows: newHashed[K, V](d.hash, size), epoch: epoch}
	b.place(prefix, depth)
	return b
}

func (b *block[K, V]) place(prefix uint64, depth uint8) {
	b.prefix, b.depth, b.stripe = prefix, depth, uint8(prefix>>(64-depth)%stripes)
}

func (d *hashDir[K, V]) find(k K) (*block[K, V], uint64) {
	hash := d.hash(k)
	x := d.index.Load()
	return x.blocks[hash>>x.shift].Load(), hash
}

func (d *hashDir[K, V]) first() *block[K, V] { return d.index.Load().blocks[0].Load() }

func (d *hashDir[K, V]) after(b *block[K, V]) *block[K, V] {
	next := b.prefix + 1<<(64-b.depth)
	if next == 0 {
		return nil
	}
	x := d.index.Load()
	return x.blocks[next>>x.shift].Load()
}

// put enters a block wherever its prefix leads.
func (x *hashIndex[K, V]) put(b *block[K, V]) {
	from := b.prefix >> x.shift
	for i := range uint64(1) << (64 - b.depth - x.shift) {
		x.blocks[from+i].Store(b)
	}
}

// full is true before the block would grow, which would move all its rows once more.
func (d *hashDir[K, V]) full(b *block[K, V]) bool {
	return b.rows.count() >= hashMost && b.depth < hashDeepest
}

func (d *hashDir[K, V]) sparse(b *block[K, V]) bool {
	return b.rows.count() < hashFew && b.depth > hashDepth
}

// split puts two blocks in the place of b, each with half of its keys. With the structure and b locked.
func (d *hashDir[K, V]) split(b *block[K, V], _ K) {
	bit := uint64(1) << (63 - b.depth)
	// With room for just half of the rows, each would have to grow at the next insert.
	half := [2]*block[K, V]{d.block(b.prefix, b.depth+1, hashMost, b.epoch), d.block(b.prefix|bit, b.depth+1, hashMost, b.epoch)}
	b.rows.each(func(k K, v V) bool {
		to := half[0]
		if d.hash(k)&bit != 0 {
			to = half[1]
		}
		to.rows.put(k, v)
		to.inherit(b, k)
		return true
	})
	x := d.index.Load()
	if 64-b.depth == x.shift {
		x = x.doubled()
	}
	x.put(half[0])
	x.put(half[1])
	d.pairs[b.depth+1]++
	d.index.Store(x)
}

func (x *hashIndex[K, V]) doubled() *hashIndex[K, V] {
	y := &hashIndex[K, V]{shift: x.shift - 1, blocks: make([]atomic.Pointer[block[K, V]], 2*len(x.blocks))}
	for i := range y.blocks {
		y.blocks[i].Store(x.blocks[i/2].Load())
	}
	return y
}

// halved is for an index whose last bit no block depends on.
func (x *hashIndex[K, V]) halved() *hashIndex[K, V] {
	y := &hashIndex[K, V]{shift: x.shift + 1, blocks: make([]atomic.Pointer[block[K, V]], len(x.blocks)/2)}
	for i := range y.blocks {
		y.blocks[i].Store(x.blocks[2*i].Load())
	}
	return y
}

// neighbours has the block whose prefix differs from that of b in the last bit, unless that one has been split.
func (d *hashDir[K, V]) neighbours(b *block[K, V]) (list [2]*block[K, V]) {
	x := d.index.Load()
	if n := x.blocks[(b.prefix^1<<(64-b.depth))>>x.shift].Load(); n.depth == b.depth {
		list[0] = n
	}
	return list
}

// join puts one block in the place of two. With the structure and both locked.
func (d *hashDir[K, V]) join(b, n *block[K, V]) *block[K, V] {
	if b.rows.count()+n.rows.count() > hashMost/2 {
		return nil
	}
	both := d.block(b.prefix&n.prefix, b.depth-1, b.rows.count()+n.rows.count(), b.epoch)
	for _, from := range []*block[K, V]{b, n} {
		from.rows.each(func(k K, v V) bool {
			both.rows.put(k, v)
			both.inherit(from, k)
			return true
		})
	}
	x := d.index.Load()
	x.put(both)
	d.pairs[b.depth]--
	if 64-b.depth == x.shift && d.pairs[b.depth] == 0 {
		d.index.Store(x.halved())
	}
	return both
}

func (d *hashDir[K, V]) at(c cursor[K]) *block[K, V] {
	x := d.index.Load()
	return x.blocks[c.hash>>x.shift].Load()
}

func (d *hashDir[K, V]) next(b *block[K, V]) cursor[K] {
	next := b.prefix + 1<<(64-b.depth)
	return cursor[K]{hash: next, end: next == 0}
}

func (d *hashDir[K, V]) collect(b *block[K, V], c cursor[K], list []row[K, V]) []row[K, V] {
	b.rows.each(func(k K, v V) bool {
		if b.prefix >= c.hash || d.hash(k) >= c.hash { // blocks have been joined: some of it was seen before
			list = append(list, row[K, V]{k, v})
		}
		return true
	})
	return list
}
