// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"sync"
	"sync/atomic"
	"time"
)

// directory finds the blocks of a table. Reading it takes no lock; what changes it is called with core.structure held. A new
// block is complete, with its epoch, before it can be found.
type directory[K comparable, V any] interface {
	find(k K) (b *block[K, V], hash uint64) // the hash is for rows.getAt and putAt
	at(c cursor[K]) *block[K, V]
	collect(b *block[K, V], c cursor[K], list []row[K, V]) []row[K, V] // b is locked
	next(b *block[K, V]) cursor[K]                                     // b is locked
	first() *block[K, V]
	after(b *block[K, V]) *block[K, V] // b is locked; nil at the end

	full(b *block[K, V]) bool
	split(b *block[K, V], new K)
	sparse(b *block[K, V]) bool
	neighbours(b *block[K, V]) [2]*block[K, V] // that b could be joined with; either may be nil
	join(b, n *block[K, V]) *block[K, V]       // nil if they are too large for one
	within(parts []frozenPart[K, V], k K) int  // of a snapshot
	clear(epoch uint64)
	release(epoch uint64) // clear, for a table that is no longer used
}

// core is a table: blocks, the directory that finds them, and what holds for all rows. Handles point to it.
//
// Locks: structure, then one block. Under a block's lock structure and other blocks are only tried, never waited for.
type core[K comparable, V any] struct {
	dir directory[K, V]
	// foreign: the keys compare by a function of the user's, which may panic or never return, also with a block locked.
	foreign   bool
	structure sync.Mutex    // held to replace blocks, and by a snapshot while it collects
	epoch     atomic.Uint64 // see block.own; changed with structure held
	rows      stripedCount
	capacity  int64 // rows at most; 0 no bound
	evicts    bool
	ttl       time.Duration // 0: rows stay
	timed     atomic.Bool   // some row may expire
	born      time.Time     // the table's clock starts here
	stats     counters
	copies    isolation[V]
	check     *checker[K, V]    // debug mode; nil without
	notify    func(Event[K, V]) // nil without
	pages     sync.Pool
	bag       *bagHooks[V] // nil: one row per key
	sweeping  atomic.Bool  // by the keeper's word
	untidy    atomic.Bool  // a join was skipped because a lock was taken; the next sweep makes up for it
	reclaimAt atomic.Int64 // on the table's clock: see reclaim
	identity  uint64       // see getPage
}

// clock is the time since the table was made.
func (c *core[K, V]) clock() int64 { return int64(time.Since(c.born)) }

// read gives the row of a key as it is stored.
func (c *core[K, V]) read(k K) (V, bool) {
	if c.foreign {
		return c.readLocked(k, func(V) {})
	}
	for {
		b, hash := c.dir.find(k)
		b.mu.RLock()
		if b.dead {
			b.mu.RUnlock()
			continue
		}
		v, ok := b.rows.getAt(k, hash)
		if b.due != nil && ok {
			ok = !c.late(b, k)
		}
		changed := b.prints != nil && ok && !c.check.verify(b, k, v)
		b.mu.RUnlock()
		if changed {
			c.check.violated(k, v)
		}
		return v, ok
	}
}

// readLocked is read where a comparison may panic. It shows the row to f, if there is one, with its block locked.
func (c *core[K, V]) readLocked(k K, f func(V)) (v V, ok bool) {
	for {
		b, _ := c.dir.find(k)
		changed := false
		alive := b.view(func() {
			if v, ok = b.rows.get(k); ok && b.due != nil {
				ok = !c.late(b, k)
			}
			changed = b.prints != nil && ok && !c.check.verify(b, k, v)
			if ok {
				f(v)
			}
		})
		if changed {
			c.check.violated(k, v)
		}
		if alive {
			return v, ok
		}
	}
}

// late reports whether a row has expired, with b locked.
func (c *core[K, V]) late(b *block[K, V], k K) bool {
	due, ok := b.due.get(k)
	return ok && due.at <= c.clock()
}

// lock gives the block of a key, locked and safe to write to.
func (c *core[K, V]) lock(k K) (b *block[K, V], hash uint64) {
	for {
		b, hash = c.dir.find(k)
		b.mu.Lock()
		if !b.dead {
			b.writes++
			c.ownCounted(b)
			return b, hash
		}
		b.mu.Unlock()
	}
}

func (c *core[K, V]) ownCounted(b *block[K, V]) {
	if b.own(c.epoch.Load()) && b.rows.count() > 0 {
		c.stats.copies.Add(1)
	}
}

// unordered reports whether the block of k is a hash table.
func (c *core[K, V]) unordered(k K) bool {
	b, _ := c.lock(k)
	defer b.mu.Unlock()
	_, is := b.rows.(*hashed[K, V])
	return is
}

// put stores a row, with b locked. ErrFull if there is no room for a new one. held says that the write has the room of one
// row for sure, because it gave one up or reserved it; put gives what is left of that.
func (c *core[K, V]) put(b *block[K, V], k K, v V, e expiry, held bool) (left bool, err error) {
	if (e.kind != permanent || c.evicts) && k != k {
		if _, unordered := b.rows.(*hashed[K, V]); unordered {
			return held, errNaNKey
		}
	}
	if c.capacity > 0 {
		if _, old := b.rows.get(k); !old {
			if !held && !c.reserve() {
				return false, ErrFull
			}
			held = false
		}
	}
	added := b.rows.put(k, v)
	c.setDue(b, k, e)
	if c.check != nil {
		c.check.note(b, k, v)
	}
	if added && c.capacity == 0 {
		c.rows[b.stripe].n.Add(1)
	}
	return held, nil
}

// reserve takes the place of one more row in a table with a cap; its rows are counted in one stripe, so that it is exact.
func (c *core[K, V]) reserve() bool {
	if c.rows[0].n.Add(1) <= c.capacity {
		return true
	}
	c.rows[0].n.Add(-1)
	return false
}

// release gives back what reserve took.
func (c *core[K, V]) release() { c.rows[0].n.Add(-1) }

// removeKeepingRoom drops a row whose place stays reserved, with b locked.
func (c *core[K, V]) removeKeepingRoom(b *block[K, V], k K) bool {
	v, ok := b.rows.get(k)
	if !ok || !b.rows.del(k) {
		return false
	}
	if c.bag != nil {
		c.bag.leaving(v, true)
	}
	b.due.del(k)
	b.stored.del(k)
	b.prints.del(k)
	return true
}

// remove drops a row, with b locked.
func (c *core[K, V]) remove(b *block[K, V], k K) bool {
	if !c.removeKeepingRoom(b, k) {
		return false
	}
	if c.capacity > 0 {
		c.rows[0].n.Add(-1)
	} else {
		c.rows[b.stripe].n.Add(-1)
	}
	return true
}

// unlock ends a write of k. A block that has become too large is replaced, if nobody else is at the structure just now;
// else the next write to it will see to that.
func (c *core[K, V]) unlock(b *block[K, V], k K) {
	if c.dir.full(b) && c.structure.TryLock() {
		c.reshape(func() { c.split(b, k) })
	}
	b.mu.Unlock()
}

// reshape runs f with the structure locked, and unlocks it. A comparison of the user's that panics meanwhile leaves
// all as it was: the write is done, and whoever asks for the odd key gets the panic.
func (c *core[K, V]) reshape(f func()) {
	defer func() {
		c.structure.Unlock()
		if c.foreign {
			_ = recover()
		}
	}()
	f()
}

// unlockSmaller ends a removal. A block with few rows is joined with its neighbours.
func (c *core[K, V]) unlockSmaller(b *block[K, V]) {
	if c.dir.sparse(b) && c.tryForJoin(&c.structure) {
		c.reshape(func() { c.join(b) })
	}
	b.mu.Unlock()
}

// tryForJoin takes a lock if it is free. Otherwise it leaves the join to the sweep, because no write may ever come to
// an empty block again.
func (c *core[K, V]) tryForJoin(lock interface{ TryLock() bool }) bool {
	if lock.TryLock() {
		return true
	}
	c.untidy.Store(true)
	return false
}

// split may be called again for what comes out of it: a block that could not be split for a while is larger than two.
func (c *core[K, V]) split(b *block[K, V], k K) {
	c.dir.split(b, k)
	c.bury(b)
	c.stats.splits.Add(1)
}

// join joins the sparse block b with a neighbour, and the result with the next one for as long as it is sparse. So no
// two neighbours stay sparse, and the number of blocks is bounded by the number of rows. With the structure and b locked.
func (c *core[K, V]) join(b *block[K, V]) {
	for joined := c.joinOnce(b); joined != nil && c.tryForJoin(&joined.mu); {
		joined = c.joinAgain(joined)
	}
}

// joinAgain unlocks b, also if a comparison panics.
func (c *core[K, V]) joinAgain(b *block[K, V]) *block[K, V] {
	defer b.mu.Unlock()
	if !c.dir.sparse(b) {
		return nil
	}
	return c.joinOnce(b)
}

// joinOnce returns the block that has replaced b and a neighbour, or nil.
func (c *core[K, V]) joinOnce(b *block[K, V]) *block[K, V] {
	for _, n := range c.dir.neighbours(b) {
		if n == nil || !c.tryForJoin(&n.mu) {
			continue
		}
		if joined := c.joinWith(b, n); joined != nil {
			return joined
		}
	}
	return nil
}

// joinWith unlocks n, also if a comparison panics.
func (c *core[K, V]) joinWith(b, n *block[K, V]) *block[K, V] {
	defer n.mu.Unlock()
	joined := c.dir.join(b, n)
	if joined != nil {
		c.bury(b)
		c.bury(n)
		c.stats.joins.Add(1)
	}
	return joined
}

// bury ends a block whose successors are in the directory, and keeps what it counted.
func (c *core[K, V]) bury(b *block[K, V]) {
	c.stats.writes.Add(b.writes)
	b.bury()
}

// empty removes all rows at one moment.
func (c *core[K, V]) empty() {
	c.structure.Lock()
	defer c.structure.Unlock()
	var all []*block[K, V]
	defer func() { // also when a comparison of the user's panics
		for _, b := range all {
			b.mu.Unlock()
		}
	}()
	for b := c.dir.first(); b != nil; {
		b.mu.Lock()
		all = append(all, b)
		b = c.dir.after(b)
	}
	c.dir.clear(c.epoch.Load())
	for _, b := range all {
		c.rows[0].n.Add(-int64(b.rows.count())) // setting it to 0 would forget the places that writes under way have reserved
		c.bury(b)
	}
	if c.bag != nil {
		c.bag.objects.Store(0)
	}
}

// abandon lets go of all rows of a table that nobody can use any more. It does not wait for functions of the user's
// that still run with a block locked: their blocks go when they end.
func (c *core[K, V]) abandon() {
	if c.structure.TryLock() {
		c.reshape(func() { c.dir.release(c.epoch.Load()) })
		return
	}
	go func() { // ends when the split or snapshot under way does
		c.structure.Lock()
		c.reshape(func() { c.dir.release(c.epoch.Load()) })
	}()
}

// inherit takes over what belongs to a row besides its value.
func (b *block[K, V]) inherit(from *block[K, V], k K) {
	if due, ok := from.due.get(k); ok {
		b.due = b.due.with(k, due)
	}
	if stored, ok := from.stored.get(k); ok {
		b.stored = b.stored.with(k, stored)
	}
	if print, ok := from.prints.get(k); ok {
		b.prints = b.prints.with(k, print)
	}
}
