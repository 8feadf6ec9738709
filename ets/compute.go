// SPDX-License-Identifier: Apache-2.0

package ets

// Compute reads, changes and writes one row at one moment: f gets what is there and gives what is to be there; with keep
// false the row is deleted. It gives what f gave. Nobody else reads or writes that part of the table meanwhile, so f must be
// short, must not use the table, and must not keep what it gets. f is called once. If it panics the row stays as it is.
//
// A deadline from InsertFor or Expire is kept. For any other row, the table's [TTL] starts again.
func (t Table[K, V]) Compute(k K, f func(old V, exists bool) (v V, keep bool)) (v V, kept bool, err error) {
	return computeRow(t, "compute", k, false, f)
}

// computeRow is Compute; mustExist leaves a key alone that has no row.
func computeRow[K comparable, V any](t Table[K, V], op string, k K, mustExist bool, f func(old V, exists bool) (v V, keep bool)) (v V, kept bool, err error) {
	if !t.write.ok() {
		return v, false, t.info.void(op)
	}
	c := t.core
	err = storing(t, op, k, func(b *block[K, V], held bool) (left bool, err error) {
		old, exists := b.rows.get(k)
		if !exists && mustExist {
			return held, nil
		}
		compute := func() (own V, err error) {
			if v, kept = f(c.copies.out(old), exists); kept {
				own, err = c.copies.in(v)
			}
			return own, err
		}
		var own V
		if !exists && c.evicts && c.capacity > 0 && !held {
			if !c.reserve() {
				return false, ErrFull // before f, which is not called again
			}
			own, err = reserved(c, compute)
			held = true
		} else {
			own, err = compute()
		}
		switch {
		case err != nil:
			kept = false
			return held, opError(op, t.info.name, err)
		case !kept:
			c.remove(b, k)
			return held, nil
		}
		held, err = c.put(b, k, own, c.afterChange(b, k), held)
		kept = err == nil
		return held, err
	})
	return v, kept, err
}

// reserved runs f and gives back the room that was reserved for its row, if f panics.
func reserved[K comparable, V any](c *core[K, V], f func() (V, error)) (v V, err error) {
	returned := false
	defer func() {
		if !returned {
			c.release()
		}
	}()
	v, err = f()
	returned = true
	return v, err
}

// Update changes a row that exists, as Compute does, and reports whether it did (ets:update_element).
// The row's expiry is treated as by Compute.
func (t Table[K, V]) Update(k K, f func(v V) V) (updated bool, err error) {
	_, updated, err = computeRow(t, "update", k, true, func(old V, _ bool) (V, bool) { return f(old), true })
	return updated, err
}

// Number is what counters are made of.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

// tableOf is any handle that a counter can be in.
type tableOf[K comparable, V any] interface{ table() Table[K, V] }

func (t Table[K, V]) table() Table[K, V] { return t }

// Add adds to a counter and gives what it is afterwards; a key without a row counts from 0 (ets:update_counter). The
// counter's expiry is treated as by Compute. It allocates nothing.
func Add[K comparable, V Number](to tableOf[K, V], k K, d V) (V, error) {
	return count(to.table(), k, func(v V) V { return v + d })
}

// AddUpTo is Add for a counter that begins again at reset when it would pass limit: above it if d is positive, below it if
// negative.
func AddUpTo[K comparable, V Number](to tableOf[K, V], k K, d, limit, reset V) (V, error) {
	return count(to.table(), k, func(v V) V {
		sum := v + d // it may wrap around
		if d >= 0 && (sum > limit || sum < v) || d < 0 && (sum < limit || sum > v) {
			return reset
		}
		return sum
	})
}

func count[K comparable, V Number](t Table[K, V], k K, f func(V) V) (v V, err error) {
	if !t.write.ok() {
		return v, t.info.void("add")
	}
	c := t.core
	if c.ttl > 0 || !c.plain(k) {
		v, _, err = computeRow(t, "add", k, false, func(old V, _ bool) (V, bool) { return f(old), true })
		return v, err
	}
	b, hash := c.lock(k)
	v, _ = b.rows.getAt(k, hash)
	v = f(v)
	if b.rows.putAt(k, hash, v) {
		c.rows[b.stripe].n.Add(1)
	}
	c.unlock(b, k)
	return v, nil
}
