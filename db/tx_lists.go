// SPDX-License-Identifier: Apache-2.0

package db

// A View that scans a whole table leaves its rows in the cache as a list. Later ranges of that table read the list
// instead of the store, in which a partitioned table costs a seek for each slot.

import (
	"container/heap"

	"github.com/banyan-go/banyan/db/internal/rowcache"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// addList puts a range into the merge if the cache has it.
func (m *merge) addList(p *part, s txn.Scan, counted *uint64) bool {
	v, ok := p.view.(*localView)
	if !ok {
		return false
	}
	list, ok := v.cache.List(s)
	if len(list) > 0 {
		c := &cursor{p: p, list: list, counted: counted, backward: m.backward}
		c.nextFromList()
		heap.Push(m, c)
	}
	return ok
}

// nextFromList moves the next row of the list into the cursor's rows.
func (c *cursor) nextFromList() {
	var next *rowcache.Row
	if c.backward {
		next, c.list = c.list[len(c.list)-1], c.list[:len(c.list)-1]
	} else {
		next, c.list = c.list[0], c.list[1:]
	}
	c.listed[0] = cachedRow(next)
	c.rows = c.listed[:]
}

func cachedRow(r *rowcache.Row) row {
	return row{key: r.Key, value: r.Value, version: r.Version, cached: r}
}

// collector gathers the rows of one range for the cache. A nil collector gathers nothing.
type collector struct {
	cache rowcache.Reader
	whole txn.Scan
	rows  []row
	free  *int // the bytes that all collectors of a scan have left; negative once the rows do not fit
}

// collectorFor returns nil unless the rows of a range should be cached.
func (m *merge) collectorFor(p *part, s txn.Scan) *collector {
	v, ok := p.view.(*localView)
	if !ok || !v.fills || !rowcache.IsWhole(s) {
		return nil
	}
	if len(m.collectors) == 0 {
		m.collectable = 2 * v.on.cache.MaxListSize()
	}
	return &collector{cache: v.cache, whole: s, free: &m.collectable}
}

func (c *collector) add(r row) {
	if c == nil {
		return
	}
	if *c.free < 0 {
		c.rows = nil
		return
	}
	c.rows = append(c.rows, r)
	*c.free -= rowcache.Size(r.key, r.value)
}

// offer hands the rows to the cache, after the scan has reached its end.
func (c *collector) offer(backward bool) {
	if *c.free < 0 {
		return
	}
	list := make([]*rowcache.Row, len(c.rows))
	for i, r := range c.rows {
		if backward {
			i = len(list) - 1 - i
		}
		list[i] = &rowcache.Row{Key: r.key, Value: r.value, Version: r.version}
	}
	c.cache.AddList(c.whole, list)
}
