// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"iter"
	"slices"
)

// OrderedReader is a Reader of an ordered table.
type OrderedReader[K comparable, V any] struct {
	Reader[K, V]
	Scans[K, V]
}

// Scans are what can be read in order. OrderedSet and OrderedReader have these methods.
type Scans[K comparable, V any] struct {
	of Reader[K, V]
}

// Range gives the rows within bounds in rising order of keys. What it promises is what All does. The body may write to the
// table. It costs a look-up and then a copy of each row; rows are read in parts of about a hundred.
func (s Scans[K, V]) Range(b Bounds[K]) iter.Seq2[K, V] { return scanSeq(s.of, b, rising, nil) }

// Backward is Range in falling order.
func (s Scans[K, V]) Backward(b Bounds[K]) iter.Seq2[K, V] { return scanSeq(s.of, b, falling, nil) }

type direction bool

const (
	rising  direction = false
	falling direction = true
)

// orderedDirectory is a treeDir. Code that all tables share uses it, so that Go does not compile the tree for the types
// of a table without order.
type orderedDirectory[K comparable, V any] interface {
	// up fills a page with the next rows of a scan and returns what is left of its bounds; more is false if nothing is.
	up(c *core[K, V], left Bounds[K], p *page[K, V]) (rest Bounds[K], more bool)
	// same reports whether two keys compare equal.
	same(a, b K) bool
}

//go:noinline
func scanSeq[K comparable, V any](r Reader[K, V], b Bounds[K], dir direction, where func(K, V) bool) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { scanRows(r, b, dir, 0, where, yield) }
}

// scanRows reads up to pageRows rows at a time, or a block if that is 0. where may be nil.
func scanRows[K comparable, V any](r Reader[K, V], left Bounds[K], dir direction, pageRows int, where, yield func(K, V) bool) {
	c := r.core
	if !r.pass.ok() {
		return
	}
	page := c.takePage()
	page.most = pageRows
	defer c.dropPage(page)
	d := c.dir.(*treeDir[K, V])
	for more := true; more && r.pass.ok(); {
		if dir == rising {
			left, more = d.up(c, left, page)
		} else {
			left, more = d.down(c, left, page)
		}
		for i := range page.rows {
			x := &page.rows[i]
			if (where == nil || where(x.k, x.v)) && !yield(x.k, c.copies.out(x.v)) {
				return
			}
		}
	}
}

// up reads one block, the lowest of what is left.
func (d *treeDir[K, V]) up(c *core[K, V], left Bounds[K], p *page[K, V]) (Bounds[K], bool) {
	for {
		b := d.at(cursor[K]{low: left.lo, keyed: left.low})
		if rest, more, changed, alive := d.upBlock(c, b, left, p); alive {
			c.complain(changed)
			return rest, more
		}
	}
}

func (d *treeDir[K, V]) upBlock(c *core[K, V], b *block[K, V], left Bounds[K], p *page[K, V]) (rest Bounds[K], more bool, changed []row[K, V], alive bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.dead {
		return left, false, nil, false
	}
	r := b.rows.(*sorted[K, V])
	i, j := left.in(r.keys, d.order)
	p.rows = p.rows[:0]
	more, cut := !left.high || j == len(r.keys), p.most > 0 && j-i > p.most
	if cut {
		j = i + p.most
		left, more = left.After(r.keys[j-1]), true
	}
	for ; i < j; i++ {
		p.rows = append(p.rows, row[K, V]{r.keys[i], r.vals[i]})
	}
	changed = c.sift(b, p)
	if more && !cut {
		n := d.next(b)
		more = !n.end
		left = left.From(n.low)
	}
	return left, more, changed, true
}

// down reads one block, the highest of what is left.
func (d *treeDir[K, V]) down(c *core[K, V], left Bounds[K], p *page[K, V]) (Bounds[K], bool) {
	for {
		b, first := d.highest(&left)
		if rest, more, changed, alive := d.downBlock(c, b, first, left, p); alive {
			c.complain(changed)
			return rest, more
		}
	}
}

func (d *treeDir[K, V]) downBlock(c *core[K, V], b *block[K, V], first bool, left Bounds[K], p *page[K, V]) (rest Bounds[K], more bool, changed []row[K, V], alive bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.dead {
		return left, false, nil, false
	}
	r := b.rows.(*sorted[K, V])
	i, j := left.in(r.keys, d.order)
	more, below := !first && i == 0, b.low
	p.rows = p.rows[:0]
	if p.most > 0 && j-i > p.most {
		i = j - p.most
		more, below = true, r.keys[i]
	}
	for j--; j >= i; j-- {
		p.rows = append(p.rows, row[K, V]{r.keys[j], r.vals[j]})
	}
	changed = c.sift(b, p)
	return left.Before(below), more, changed, true
}

// highest is the block with the highest keys within bounds.
func (d *treeDir[K, V]) highest(left *Bounds[K]) (b *block[K, V], first bool) {
	switch {
	case !left.high:
		b = d.end()
	case left.hiOut:
		return d.findBelow(left.hi)
	default:
		b = d.blockOf(left.hi)
	}
	return b, b == d.first()
}

// First gives the row with the lowest key.
func (s Scans[K, V]) First() (K, V, bool) { return firstRow(s.of, Bounds[K]{}, rising) }

// Last gives the row with the highest key.
func (s Scans[K, V]) Last() (K, V, bool) { return firstRow(s.of, Bounds[K]{}, falling) }

// Next gives the row with the lowest key above k, which need not be in the table.
func (s Scans[K, V]) Next(k K) (K, V, bool) { return firstRow(s.of, Bounds[K]{}.After(k), rising) }

// Prev gives the row with the highest key below k.
func (s Scans[K, V]) Prev(k K) (K, V, bool) { return firstRow(s.of, Before(k), falling) }

func firstRow[K comparable, V any](r Reader[K, V], b Bounds[K], dir direction) (key K, value V, ok bool) {
	scanRows(r, b, dir, 1, nil, func(k K, v V) bool {
		key, value, ok = k, v, true
		return false
	})
	return key, value, ok
}

// SelectRange gives the rows within bounds for which where is true, in rising order. where gets rows that it must not change or
// keep; only rows that match are copied.
func (s Scans[K, V]) SelectRange(b Bounds[K], where func(k K, v V) bool) iter.Seq2[K, V] {
	return scanSeq(s.of, b, rising, where)
}

// OrderedSnapshot is a Snapshot of an ordered table.
type OrderedSnapshot[K comparable, V any] struct{ Snapshot[K, V] }

// Snapshot gives all rows as they are now, see Reader.Snapshot.
func (s OrderedReader[K, V]) Snapshot() (*OrderedSnapshot[K, V], error) { return s.Scans.snapshot() }

func (s Scans[K, V]) snapshot() (*OrderedSnapshot[K, V], error) {
	snap, err := s.of.Snapshot()
	if err != nil {
		return nil, err
	}
	return &OrderedSnapshot[K, V]{*snap}, nil
}

// Range gives the rows within bounds in rising order.
//
//go:noinline
func (s *OrderedSnapshot[K, V]) Range(b Bounds[K]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		from := 0
		if b.low {
			from = s.core.dir.within(s.parts, b.lo)
		}
		for _, p := range s.parts[from:] {
			r := p.rows.(*sorted[K, V])
			i, j := b.in(r.keys, r.order)
			for k := i; k < j; k++ {
				if !yield(r.keys[k], s.core.copies.out(r.vals[k])) {
					return
				}
			}
			if j < len(r.keys) {
				return
			}
		}
	}
}

// Backward gives the rows within bounds in falling order.
//
//go:noinline
func (s *OrderedSnapshot[K, V]) Backward(b Bounds[K]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		to := len(s.parts)
		if b.high {
			to = s.core.dir.within(s.parts, b.hi) + 1
		}
		for _, p := range slices.Backward(s.parts[:to]) {
			r := p.rows.(*sorted[K, V])
			i, j := b.in(r.keys, r.order)
			for k := j - 1; k >= i; k-- {
				if !yield(r.keys[k], s.core.copies.out(r.vals[k])) {
					return
				}
			}
			if i > 0 {
				return
			}
		}
	}
}
