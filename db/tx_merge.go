// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"container/heap"
	"slices"

	"github.com/banyan-go/banyan/db/internal/rowcache"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// Pages grow from the one to the other, in rows.
const firstPage, lastPage = 16, 256

// pageBytes is how large a page is, about. It has one row of each slot at least.
const pageBytes = 2 << 20

// firstRunBytes bounds what the first page has of one slot. Many scans stop at their first row, which may be large.
const firstRunBytes = 8 << 10

// cursor goes through the rows of one slot, a page at a time, or through a list of the cache.
type cursor struct {
	p        *part
	rest     txn.Scan // what was not read yet
	rows     []row    // what was read and not taken yet; never empty in a merge
	more     bool     // the rest is not empty
	size     int      // of the next page
	counted  *uint64  // rows that were taken from the part
	backward bool

	collector *collector // of the range

	list   []*rowcache.Row // what is left of it behind rows
	listed [1]row          // the memory of rows, for a list
}

// merge gives the rows of several cursors in the order of their keys without the slots.
type merge struct {
	list        []*cursor
	collectors  []*collector
	collectable int // see collector.free
	backward    bool
}

func (m *merge) Len() int { return len(m.list) }
func (m *merge) Less(i, j int) bool {
	return before(m.list[i].rows[0].key, m.list[j].rows[0].key, m.backward)
}
func (m *merge) Swap(i, j int) { m.list[i], m.list[j] = m.list[j], m.list[i] }
func (m *merge) Push(x any)    { m.list = append(m.list, x.(*cursor)) }
func (m *merge) Pop() any {
	x := m.list[len(m.list)-1]
	m.list = m.list[:len(m.list)-1]
	return x
}

// before reports whether row a comes before row b.
func before(a, b []byte, backward bool) bool {
	c := bytes.Compare(txn.Inner(a), txn.Inner(b))
	return c < 0 && !backward || c > 0 && backward
}

// add puts the first page of a part's range into the merge.
func (m *merge) add(tx *Tx, p *part, s txn.Scan, counted *uint64) error {
	if m.addList(p, s, counted) {
		return nil
	}
	runs, err := p.view.page(tx.ctx, s, m.backward, firstPage)
	if err != nil {
		return err
	}
	c := m.collectorFor(p, s)
	if c != nil {
		m.collectors = append(m.collectors, c)
	}
	m.addRuns(p, s, runs, counted, c)
	return nil
}

// addRuns is add for a page that has been read.
func (m *merge) addRuns(p *part, s txn.Scan, runs []run, counted *uint64, all *collector) {
	for _, r := range runs {
		if len(r.rows) == 0 {
			continue
		}
		c := &cursor{p: p, rows: r.rows, more: r.more, size: 2 * firstPage, counted: counted, backward: m.backward, collector: all}
		c.rest.From, c.rest.To = txn.SameSlot(s.From, r.rows[0].key), txn.SameSlot(s.To, r.rows[0].key)
		c.cut()
		heap.Push(m, c)
	}
}

// cut takes what was read away from the rest.
func (c *cursor) cut() {
	last := c.rows[len(c.rows)-1].key
	if c.backward {
		c.rest.To = last
	} else {
		c.rest.From = append(bytes.Clone(last), 0)
	}
}

// take removes the first row.
func (m *merge) take(tx *Tx) (row, error) {
	c := m.list[0]
	r := c.rows[0]
	*c.counted++
	c.collector.add(r)
	c.rows = c.rows[1:]
	if len(c.list) > 0 {
		c.nextFromList()
	}
	if len(c.rows) == 0 && c.more {
		fit := txn.Groups*pageBytes/m.Len()/r.size() + 1 // all cursors hold a page at a time
		runs, err := c.p.view.page(tx.ctx, c.rest, c.backward, min(c.size, fit))
		if err != nil {
			return row{}, err
		}
		c.more = false
		if len(runs) == 1 && len(runs[0].rows) > 0 {
			c.rows, c.more, c.size = runs[0].rows, runs[0].more, min(2*c.size, lastPage)
			c.cut()
		}
	}
	if len(c.rows) == 0 {
		heap.Pop(m)
	} else {
		heap.Fix(m, 0)
	}
	return r, nil
}

// rows goes through ranges of one class, each in one group, in the order of the keys without the slots. It includes the
// transaction's own writes, and remembers how far it came. yield returns false to end it. It may keep the key and the
// value, and must not change them.
func (tx *Tx) rows(ranges []txn.Scan, backward bool, yield func(key, value []byte) bool) error {
	return tx.eachRow(ranges, backward, func(r row) bool { return yield(r.key, r.value) })
}

// eachRow is rows for whole rows.
func (tx *Tx) eachRow(ranges []txn.Scan, backward bool, yield func(row) bool) error {
	parts, err := tx.openRanges(ranges)
	if err != nil {
		return err
	}
	far, err := tx.firstFarPages(parts, ranges, backward)
	if err != nil {
		return err
	}
	m := &merge{backward: backward}
	var mine []txn.Write
	for i, p := range parts {
		if far != nil && far[i] != nil {
			m.addRuns(p, ranges[i], *far[i], &ranges[i].Rows, nil)
		} else if err := m.add(tx, p, ranges[i], &ranges[i].Rows); err != nil {
			return err
		}
		mine = append(mine, p.between(ranges[i])...)
	}
	slices.SortFunc(mine, func(a, b txn.Write) int {
		if before(a.Key, b.Key, backward) {
			return -1
		}
		return 1
	})
	var end []byte // the last key that was yielded, if the rest was not looked at
	err = m.through(tx, mine, func(r row) bool {
		if yield(r) {
			return true
		}
		end = r.key
		return false
	})
	if end == nil && err == nil {
		for _, c := range m.collectors {
			c.offer(backward)
		}
	}
	for i, s := range ranges {
		switch {
		case end == nil:
		case backward:
			s.From = txn.SameSlot(end, s.From)
		default:
			s.To = txn.SameSlot(append(bytes.Clone(end), 0), s.From)
		}
		parts[i].scans = append(parts[i].scans, s)
	}
	return err
}

// through yields what the merge and the transaction's own writes have, in order, until yield returns false.
func (m *merge) through(tx *Tx, mine []txn.Write, yield func(row) bool) error {
	for m.Len() > 0 || len(mine) > 0 {
		var next row
		stored, own := m.Len() > 0, len(mine) > 0
		if stored && own {
			head := m.list[0].rows[0].key
			stored, own = !before(mine[0].Key, head, m.backward), !before(head, mine[0].Key, m.backward)
		}
		if stored {
			var err error
			if next, err = m.take(tx); err != nil {
				return err
			}
		}
		skip := false
		if own { // instead of the stored row, if both are there
			w := mine[0]
			mine = mine[1:]
			next.key, next.cached, skip = w.Key, nil, w.Delete
			if !w.Add {
				next.value = w.Value
			} else if sum, err := txn.Sum(next.value, w.By); err != nil {
				return err
			} else {
				next.value = sum
			}
		}
		if !skip && !yield(next) {
			return nil
		}
		if err := tx.usable(); err != nil {
			return err
		}
	}
	return nil
}
