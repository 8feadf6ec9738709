// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// block is a part of a table with a lock of its own: the keys whose hash begins with some bits, or a range of keys. A block
// never moves: when it is split or joined it dies, and others take its place in the directory.
type block[K comparable, V any] struct {
	mu sync.RWMutex
	contents[K, V]

	// epoch is that of the last write or snapshot here; saved are the rows that a snapshot under way has not taken yet.
	// Invariant: saved != nil only while the table's structure is locked by a snapshot.
	epoch uint64
	saved *contents[K, V]
	// shared: a snapshot or another block holds rows as well, so the next writer makes itself a copy.
	shared bool
	dead   bool
	stripe uint8
	writes uint64

	// prints are what rows looked like, in debug mode.
	prints *perKey[K, uint64]

	// Where it stands in the directory; fixed.
	prefix uint64 // hashed: the first bits, on the left
	depth  uint8  // hashed: how many
	low    K      // ordered: no key is below it, but in the first block
}

// contents is what a snapshot takes from a block. Invariant: each key of due and stored has a row.
type contents[K comparable, V any] struct {
	rows rows[K, V]
	due  *perKey[K, expiry] // nil if no row has had one
	// stored has the encoding that a row was loaded from, if that has fields that this build does not know. It stays
	// until the row is removed, and Save takes those fields from it. A bag has them in its objects.
	stored *perKey[K, string]
}

// own makes the rows safe to write to, by the rule of epochs: a snapshot raises the table's epoch, then goes round the
// blocks. Who writes in the new epoch before the snapshot has come by leaves it the old rows. Had a write read the old
// epoch, then so had every write that came before it anywhere: what a snapshot sees is one moment of the whole table.
// With mu held.
func (b *block[K, V]) own(now uint64) (copied bool) {
	switch {
	case b.epoch < now:
		b.saved = new(b.contents)
	case !b.shared:
		return false
	}
	b.contents = contents[K, V]{b.rows.clone(), b.due.clone(), b.stored.clone()}
	b.epoch, b.shared = now, false
	return true
}

// view runs f with the block locked for reading, and unlocks it whatever f does; alive is false if others have taken
// its place.
func (b *block[K, V]) view(f func()) (alive bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.dead {
		return false
	}
	f()
	return true
}

// readSoon locks the block for reading, unless somebody keeps it from that for a millisecond.
func (b *block[K, V]) readSoon() bool {
	for try := range 200 {
		switch {
		case b.mu.TryRLock():
			return true
		case try < 100:
			runtime.Gosched()
		default:
			time.Sleep(10 * time.Microsecond)
		}
	}
	return false
}

// freeze gives a snapshot its rows. With mu held.
func (b *block[K, V]) freeze(now uint64) contents[K, V] {
	if b.epoch < now || b.saved == nil {
		b.epoch, b.shared, b.saved = now, true, nil // a snapshot that was broken off may have left some
		return b.contents
	}
	r := *b.saved
	b.saved = nil
	return r
}

// bury ends the block; whoever waits for its lock looks the key up again. With mu held.
func (b *block[K, V]) bury() {
	b.dead = true
	b.contents, b.saved, b.prints = contents[K, V]{}, nil, nil
}

const stripes = 16

// stripedCount is a number that many add to: each block has its stripe.
type stripedCount [stripes]struct {
	n atomic.Int64
	_ [56]byte // a cache line each
}

func (c *stripedCount) sum() (n int64) {
	for i := range c {
		n += c[i].n.Load()
	}
	return n
}
