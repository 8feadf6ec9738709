// SPDX-License-Identifier: Apache-2.0

package ets

// This file moves rows between a table and a file. file_write.go and file_read.go have the format.

import (
	"fmt"
	"reflect"
	"time"
)

// fileRow is a row, or one value of a bag, on its way to or from a file.
type fileRow[K, V any] struct {
	key    K
	value  V
	expiry expiry // in Unix nanoseconds
	stored string // see contents.stored
	// private says that nothing else refers to the memory of a value that was read, so it needs no copy.
	private bool
}

// Save writes a snapshot of the table to a file. It replaces the file atomically, also in a crash. Each row is saved
// with its deadline, and with the fields that Load found in it and this build does not know.
//
// Keys and values are encoded like the state of an entity, with the same `place` tags. Save fails and keeps the old
// file if one would not come back equal. The error names the type or the row, and the field.
func (r Reader[K, V]) Save(path string) error {
	s, err := r.Snapshot()
	if err != nil {
		return fileError("save", r.info, err)
	}
	c, zero := r.core, r.core.unixZero()
	err = save(path, r.info, c.sameKey, c.copies, func(w *rowWriter[K, V]) (err error) {
		for _, p := range s.parts {
			if !p.rows.each(func(k K, v V) bool {
				e, _ := p.due.get(k)
				stored, _ := p.stored.get(k)
				err = w.write(k, v, e.shifted(zero), stored)
				return err == nil
			}) {
				return err
			}
		}
		return nil
	})
	return fileError("save", r.info, err)
}

// Save writes the bag to a file, see [Reader.Save].
func (r BagReader[K, V]) Save(path string) error {
	s, err := r.r.Snapshot()
	if err != nil {
		return fileError("save", r.r.info, err)
	}
	c, zero := r.r.core, r.r.core.unixZero()
	err = save(path, r.r.info, c.sameKey, r.copies, func(w *rowWriter[K, V]) (err error) {
		for _, p := range s.parts {
			if !p.rows.each(func(k K, o objects[V]) bool {
				e, _ := p.due.get(k)
				err = writeObjects(w, k, o, e.shifted(zero))
				return err == nil
			}) {
				return err
			}
		}
		return nil
	})
	return fileError("save", r.r.info, err)
}

func writeObjects[K comparable, V any](w *rowWriter[K, V], k K, o objects[V], e expiry) error {
	o = o.compact()
	var stored map[int][]string
	if o.stored != nil {
		stored = map[int][]string{}
		for _, s := range *o.stored {
			stored[s.index] = append(stored[s.index], s.data)
		}
	}
	for i, v := range o.list {
		forms := stored[i]
		if forms == nil {
			forms = []string{""}
		}
		for _, data := range forms {
			if err := w.write(k, v, e, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// Load inserts the rows of a file that Save wrote, and returns their number. It checks the whole file first, and
// changes nothing if it returns ErrCorrupt, or ErrTableType for another kind of table, other types, or a change of a
// type that would lose or misread data. The rows before an ErrFull stay, and so do those before one that a changed
// unmarshaler rejects. Load only files that you trust.
//
// A row keeps its deadline, by the wall clock. If that has passed, the row is skipped, and reported to [Events] unless
// the table has its key. A row without a deadline gets the table's [TTL].
//
// Fields that this build does not know are kept until the row is removed, and Save writes them again. See [DropFields].
func (t Table[K, V]) Load(path string) (n int, err error) {
	if !t.write.ok() {
		return 0, t.info.void("load")
	}
	t.loading = true
	c, zero := t.core, t.core.unixZero()
	err = load(path, t.info, func(r *fileRow[K, V]) (err error) {
		if !r.private {
			if r.value, err = c.copies.in(r.value); err != nil {
				return err
			}
		}
		e := r.expiry.shifted(-zero)
		if c.hasPassed(e) {
			c.expiredInFile(r.key, r.value)
			return nil
		}
		if err = putLoaded(t, r, c.afterLoad(e)); err == nil {
			n++
		}
		return err
	})
	return n, fileError("load", t.info, err)
}

func putLoaded[K comparable, V any](t Table[K, V], r *fileRow[K, V], e expiry) error {
	if !t.write.ok() {
		return ErrNoTable
	}
	c := t.core
	if e.kind == permanent && r.stored == "" && c.plain(r.key) {
		b, hash := c.lock(r.key)
		b.stored.del(r.key)
		c.putPlain(b, r.key, hash, r.value)
		return nil
	}
	return storing(t, "insert", r.key, func(b *block[K, V], held bool) (bool, error) {
		left, err := c.put(b, r.key, r.value, e, held)
		if err == nil && r.stored != "" {
			b.stored = b.stored.with(r.key, r.stored)
		} else {
			b.stored.del(r.key)
		}
		return left, err
	})
}

// Load adds the values of a file that Save wrote, see [Table.Load]. A key that has a deadline both in the bag and in
// the file gets the earlier one.
func (t *Bag[K, V]) Load(path string) (n int, err error) {
	return t.load(path, func(o objects[V], v V) (objects[V], int) {
		if i := placeOf(o, v); i >= 0 {
			return o, i
		}
		return with(o, v), len(o.list)
	})
}

// Load adds the values of a file that Save wrote, see [Bag.Load].
func (t *DuplicateBag[K, V]) Load(path string) (n int, err error) {
	return t.load(path, func(o objects[V], v V) (objects[V], int) { return o.appended(v), len(o.list) })
}

// load stores each value with add, which also returns its index.
func (t bagTable[K, V]) load(path string, add func(objects[V], V) (objects[V], int)) (n int, err error) {
	rows := t.rows()
	if !t.write.ok() {
		return 0, rows.info.void("load")
	}
	rows.loading = true
	c, zero := rows.core, rows.core.unixZero()
	var late row[K, objects[V]] // the values of a key are adjacent, and an event has them all
	report := func() {
		if len(late.v.list) > 0 {
			c.expiredInFile(late.k, late.v)
			late.v = objects[V]{}
		}
	}
	defer report()
	var known storedIndex
	err = load(path, rows.info, func(r *fileRow[K, V]) (err error) {
		if !r.private {
			if r.value, err = t.copies.in(r.value); err != nil {
				return err
			}
		}
		if r.key != late.k {
			report()
		}
		e := r.expiry.shifted(-zero)
		if c.hasPassed(e) {
			late.k, late.v = r.key, late.v.appended(r.value)
			return nil
		}
		if err = addLoaded(rows, r, e, &known, add); err == nil {
			n++
		}
		return err
	})
	return n, fileError("load", rows.info, err)
}

func addLoaded[K comparable, V any](t Table[K, objects[V]], r *fileRow[K, V], saved expiry, known *storedIndex,
	add func(objects[V], V) (objects[V], int)) error {
	if !t.write.ok() {
		return ErrNoTable
	}
	c := t.core
	return storing(t, "insert", r.key, func(b *block[K, objects[V]], held bool) (bool, error) {
		e := c.afterLoad(saved)
		if saved.kind == permanent {
			e = c.afterChange(b, r.key)
		} else if current, _ := b.due.get(r.key); current.before(e) {
			e = current
		}
		old, _ := b.rows.get(r.key)
		o, i := add(old, r.value)
		isNew := i == len(old.list)
		if s := (storedValue{i, r.stored}); s.data != "" && (isNew || !known.contains(o.stored, s)) {
			before := o.stored
			o = o.withStored(s)
			known.extend(before, o.stored, s)
		}
		left, err := c.put(b, r.key, o, e, held)
		if err == nil && isNew {
			c.bag.objects.Add(1)
		}
		return left, err
	})
}

// storedIndex finds the encodings that one key of a bag has. Load needs only one, because a key's values are adjacent.
type storedIndex struct {
	of  *[]storedValue // objects.stored, which is another pointer after each change
	has map[storedValue]bool
}

func (x *storedIndex) contains(stored *[]storedValue, s storedValue) bool {
	if stored == nil {
		return false
	}
	if x.of != stored {
		x.of, x.has = stored, make(map[storedValue]bool, len(*stored))
		for _, s := range *stored {
			x.has[s] = true
		}
	}
	return x.has[s]
}

// extend records that after is before with s appended.
func (x *storedIndex) extend(before, after *[]storedValue, s storedValue) {
	if before != nil && x.of == before {
		x.of, x.has[s] = after, true
	}
}

// unixZero returns the zero of the table's clock in Unix nanoseconds, by what the wall clock says now.
func (c *core[K, V]) unixZero() int64 {
	now := time.Now()
	return now.UnixNano() - int64(now.Sub(c.born))
}

// shifted converts e to another clock.
func (e expiry) shifted(by int64) expiry {
	if e.kind != permanent {
		e.at = shifted(e.at, by)
	}
	return e
}

func (c *core[K, V]) hasPassed(e expiry) bool { return e.kind != permanent && e.at <= c.clock() }

// expiredInFile reports a row whose deadline passed while it was in a file, unless the key has a row again.
func (c *core[K, V]) expiredInFile(k K, v V) {
	if _, exists := c.read(k); !exists {
		c.gaveUp(Expired, []row[K, V]{{k, v}})
	}
}

// sameKey reports whether a row with the key b is found under a.
func (c *core[K, V]) sameKey(a, b K) bool {
	if d, ordered := c.dir.(orderedDirectory[K, V]); ordered {
		return d.same(a, b)
	}
	return a == b || a != a && b != b
}

func fileError(op string, i *info, err error) error {
	if err == nil {
		return nil
	}
	return opError(op, i.name, err)
}

func rowError(key reflect.Value, err error) error {
	return fmt.Errorf("row with key %.80s: %w", fmt.Sprint(key.Interface()), err)
}
