// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"time"
)

// Table is a handle to a table with one row per key, by which it can be written. Set and OrderedSet have its methods.
type Table[K comparable, V any] struct {
	Reader[K, V]
	write pass
	// loading lets NaN keys in, which a file may have.
	loading bool
}

// ReadOnly gives a handle that can only read.
func (t Table[K, V]) ReadOnly() Reader[K, V] { return t.Reader }

//go:noinline
func (i *info) void(op string) error { return opError(op, i.name, ErrNoTable) }

// Insert stores a row in place of the one with the same key, if any. ErrFull, ErrNoTable, or an error that names what in the
// value cannot be copied. banyan.ErrBadArgument: the key is NaN, in a table without order.
//
// The new row has the table's [TTL], if any, whatever the expiry of the row that it replaces.
func (t Table[K, V]) Insert(k K, v V) error {
	return insertRow(t, k, v, t.core.byTTL())
}

// InsertFor is Insert for a row that expires after ttl, or at once if that is not positive. An expired row is never
// returned, and is swept within seconds.
//
// The row keeps this deadline through Update, Compute, Add, Save and Load, also in a table with a [TTL]. Only Expire,
// or inserting another row in its place, changes it.
func (t Table[K, V]) InsertFor(k K, v V, ttl time.Duration) error {
	return insertRow(t, k, v, expiry{t.core.in(ttl), fixed})
}

func insertRow[K comparable, V any](t Table[K, V], k K, v V, e expiry) (err error) {
	if !t.write.ok() {
		return t.info.void("insert")
	}
	c := t.core
	if c.copies.plan != nil {
		if v, err = c.copies.in(v); err != nil {
			return opError("insert", t.info.name, err)
		}
	}
	if e.kind != permanent || !c.plain(k) {
		return storing(t, "insert", k, func(b *block[K, V], held bool) (bool, error) { return c.put(b, k, v, e, held) })
	}
	b, hash := c.lock(k)
	c.putPlain(b, k, hash, v)
	return nil
}

// putPlain stores a permanent row in a plain table, and unlocks b.
func (c *core[K, V]) putPlain(b *block[K, V], k K, hash uint64, v V) {
	if b.due != nil { // the table's first expiry was set just now
		b.due.del(k)
	}
	if b.rows.putAt(k, hash, v) {
		c.rows[b.stripe].n.Add(1)
		c.unlock(b, k)
	} else {
		b.mu.Unlock()
	}
}

// plain reports whether a write of k needs nothing but the rows of its block.
func (c *core[K, V]) plain(k K) bool {
	return c.capacity == 0 && c.check == nil && !c.foreign && !c.timed.Load() && k == k
}

// storing runs a write that may add a row, with the block of k locked. If it finds the table full and that may evict,
// room is made and the write runs again; it has the room then.
func storing[K comparable, V any](t Table[K, V], op string, k K, f func(b *block[K, V], held bool) (left bool, err error)) error {
	c := t.core
	if k != k && !t.loading && c.unordered(k) {
		return opError(op, t.info.name, errNaNKey)
	}
	if c.capacity == 0 { // there always is room
		return withLock(t, k, func(b *block[K, V]) error {
			_, err := f(b, false)
			return err
		})
	}
	held := false // the room for a row, see put
	defer func() {
		if held { // it was not needed, or f panicked
			c.release()
		}
	}()
	for try := 0; ; try++ {
		err := withLock(t, k, func(b *block[K, V]) (err error) {
			held, err = f(b, held)
			return err
		})
		if err != ErrFull {
			return err
		}
		again := false
		if c.evicts {
			held, again = c.makeRoom(k, try)
		} else if try == 0 {
			again = c.reclaim()
		}
		if !again {
			c.stats.refused.Add(1)
			return opError(op, t.info.name, ErrFull)
		}
	}
}

// withLock runs f with the block of k locked for writing.
func withLock[K comparable, V any](t Table[K, V], k K, f func(b *block[K, V]) error) error {
	c := t.core
	b, _ := c.lock(k)
	n := b.rows.count()
	var late []row[K, V]
	defer func() { // also when a function of the user panics
		if b.rows.count() < n {
			c.unlockSmaller(b)
		} else {
			c.unlock(b, k)
		}
		if late != nil {
			c.gaveUp(Expired, late)
		}
	}()
	if b.due != nil && c.late(b, k) { // what has expired is gone before anybody looks
		v, _ := b.rows.get(k)
		c.remove(b, k)
		late = []row[K, V]{{k, v}}
	}
	return f(b)
}

// InsertNew stores a row if there is none of that key, and reports whether it did.
func (t Table[K, V]) InsertNew(k K, v V) (inserted bool, err error) {
	if !t.write.ok() {
		return false, t.info.void("insert new")
	}
	c := t.core
	if v, err = c.copies.in(v); err != nil {
		return false, opError("insert new", t.info.name, err)
	}
	err = storing(t, "insert new", k, func(b *block[K, V], held bool) (bool, error) {
		if _, ok := b.rows.get(k); ok {
			return held, nil
		}
		held, err := c.put(b, k, v, c.byTTL(), held)
		inserted = err == nil
		return held, err
	})
	return inserted, err
}

// Take removes a row and gives what it held.
func (t Table[K, V]) Take(k K) (v V, ok bool, err error) {
	if !t.write.ok() {
		return v, false, t.info.void("take")
	}
	err = withLock(t, k, func(b *block[K, V]) error {
		if v, ok = b.rows.get(k); ok {
			t.core.remove(b, k)
		}
		return nil
	})
	return t.core.copies.out(v), ok, err // a copy: a snapshot or a reader may still hold what was stored
}

// Delete removes the row of a key, if there is one, and reports whether there was.
func (t Table[K, V]) Delete(k K) (ok bool, err error) {
	if !t.write.ok() {
		return false, t.info.void("delete")
	}
	err = withLock(t, k, func(b *block[K, V]) error {
		ok = t.core.remove(b, k)
		return nil
	})
	return ok, err
}

// DeleteAll removes all rows at one moment (ets:delete_all_objects). Everybody who uses the table waits for it; what was
// in it is left to the garbage collector.
func (t Table[K, V]) DeleteAll() error {
	if !t.write.ok() {
		return t.info.void("delete all")
	}
	t.core.empty()
	return nil
}

// DeleteWhere removes the rows for which where is true, and gives their number (ets:select_delete). Each is looked at and
// removed at one moment; the table as a whole is not locked. where must not use the table, nor change or keep the row.
func (t Table[K, V]) DeleteWhere(where func(k K, v V) bool) (n int, err error) {
	if !t.write.ok() {
		return 0, t.info.void("delete where")
	}
	c := t.core
	page := c.takePage()
	defer c.dropPage(page)
	for at := (cursor[K]{}); !at.end; {
		at = c.page(at, page)
		for _, x := range page.rows {
			if where(x.k, x.v) && deleteIf(t, x.k, where) {
				n++
			}
		}
	}
	return n, nil
}

func deleteIf[K comparable, V any](t Table[K, V], k K, where func(k K, v V) bool) (ok bool) {
	_ = withLock(t, k, func(b *block[K, V]) error {
		if v, there := b.rows.get(k); there && where(k, v) {
			ok = t.core.remove(b, k)
		}
		return nil
	})
	return ok
}
