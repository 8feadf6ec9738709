// SPDX-License-Identifier: Apache-2.0

package rowcache

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// listID names the rows of a table in a run of slots.
type listID struct {
	table      uint32
	slot, more uint16
}

func slotOf(key []byte) uint16 { return binary.BigEndian.Uint16(key[1:]) }

// listOf returns the list that has the rows of a range, if that lies in one table.
func listOf(s txn.Scan) (id listID, ok bool) {
	table, ok := txn.TableOf(s.From)
	if !ok {
		return id, false
	}
	if !bytes.HasPrefix(s.To, s.From[:txn.PrefixLen]) && !endsWithTable(s) {
		return id, false
	}
	return listID{table, slotOf(s.From), s.More}, true
}

func (id listID) has(key []byte) bool {
	table, ok := txn.TableOf(key)
	return ok && table == id.table && slotOf(key) >= id.slot && slotOf(key) <= id.slot+id.more
}

func endsWithTable(s txn.Scan) bool {
	const last = txn.PrefixLen - 1
	return len(s.To) == txn.PrefixLen && bytes.Equal(s.To[:last], s.From[:last]) && s.To[last] == s.From[last]+1
}

// IsWhole reports whether a range has all rows of a table in its slots.
func IsWhole(s txn.Scan) bool {
	_, ok := txn.TableOf(s.From)
	return ok && len(s.From) == txn.PrefixLen && endsWithTable(s)
}

// list has all rows of a listID.
type list struct {
	// rows are ordered by their keys without the slots. Readers share the slice, so it is replaced and never changed.
	rows []*Row
	// pending are the writes that rows lacks, by key. A deleted row has the version 0.
	pending map[string]*Row
	since   uint64 // rows and pending together are right from this index on
	size    int
}

// minPending is how many writes any list may have pending. Longer lists may have a quarter of their length. Beyond
// that, a table is written more often than it is scanned.
const minPending = 64

func compareRows(a, b *Row) int { return bytes.Compare(txn.Inner(a.Key), txn.Inner(b.Key)) }

func (c *Cache) dropList(g *group, id listID) {
	if l := g.lists[id]; l != nil {
		delete(g.lists, id)
		if id.more > 0 {
			delete(g.wide, id.table)
		}
		c.grow(g, -l.size)
	}
}

// listsWith yields the lists that have a key: that of its slot, and that of several.
func (g *group) listsWith(key []byte) iter.Seq2[listID, *list] {
	return func(yield func(listID, *list) bool) {
		table, ok := txn.TableOf(key)
		if !ok {
			return
		}
		id := listID{table: table, slot: slotOf(key)}
		if l := g.lists[id]; l != nil && !yield(id, l) {
			return
		}
		if id, ok := g.wide[table]; ok && id.has(key) {
			yield(id, g.lists[id])
		}
	}
}

// changeLists records a write in the lists that have its key.
func (c *Cache) changeLists(g *group, key, stored []byte, deleted bool) {
	for id, l := range g.listsWith(key) {
		var version uint64
		var value []byte
		var err error
		if !deleted {
			version, value, err = txn.CutRow(stored)
		}
		size := Size(key, value)
		if err != nil || len(l.pending) >= max(minPending, len(l.rows)/4) || l.size+size > c.MaxListSize() {
			c.dropList(g, id)
			continue
		}
		if l.pending == nil {
			l.pending = map[string]*Row{}
		}
		l.pending[string(key)] = newRow(key, value, version)
		l.since = g.changed
		l.size += size
		c.grow(g, size)
	}
}

// listed returns the newest row of a key if a list has it, or nil. A pending write may not be in the store yet.
func (g *group) listed(key []byte) *Row {
	for _, l := range g.listsWith(key) {
		if l.pending[string(key)] != nil {
			continue
		}
		if i := position(l.rows, key); i < len(l.rows) && bytes.Equal(l.rows[i].Key, key) {
			return l.rows[i]
		}
	}
	return nil
}

// position returns where a key is in the rows of a list, or would be. slices.BinarySearchFunc would move the key of
// Dirty to the heap.
func position(rows []*Row, key []byte) int {
	return sort.Search(len(rows), func(i int) bool { return bytes.Compare(txn.Inner(rows[i].Key), txn.Inner(key)) >= 0 })
}

// merge moves the pending writes into the rows.
func (c *Cache) merge(g *group, l *list) {
	rows := make([]*Row, 0, len(l.rows)+len(l.pending))
	rest := l.rows
	for _, w := range slices.SortedFunc(maps.Values(l.pending), compareRows) {
		i, found := slices.BinarySearchFunc(rest, w, compareRows)
		rows, rest = append(rows, rest[:i]...), rest[i:]
		if found {
			rest = rest[1:]
		}
		if w.Version != 0 {
			rows = append(rows, w)
		}
	}
	l.rows, l.pending = append(rows, rest...), nil
	size := listSize(l.rows)
	c.grow(g, size-l.size)
	l.size = size
}

func listSize(rows []*Row) int {
	size := rowOverhead
	for _, r := range rows {
		size += r.size()
	}
	return size
}

// List returns the rows of a range in the Reader's state, in the order of their keys without the slots. The caller must
// not change the slice.
func (r Reader) List(s txn.Scan) (rows []*Row, ok bool) {
	id, ok := listOf(s)
	if !ok || r.g == nil {
		return nil, false
	}
	// A merge costs the length of the list. A short range in one slot is cheaper to read from the store.
	rows, ok = r.list(id, s.More > 0 || IsWhole(s))
	from := position(rows, s.From)
	return rows[from:max(from, position(rows, s.To))], ok
}

func (r Reader) list(id listID, mayMerge bool) (rows []*Row, ok bool) {
	r.g.mu.Lock()
	defer r.g.mu.Unlock()
	l := r.g.lists[id]
	if l == nil || !r.isValid() || r.index < l.since {
		return nil, false
	}
	if len(l.pending) > 0 {
		if !mayMerge {
			return nil, false
		}
		r.c.merge(r.g, l)
	}
	return l.rows, true
}

// AddList offers all rows of a range for which IsWhole holds, in the order of List. It keeps the slice.
func (r Reader) AddList(s txn.Scan, rows []*Row) {
	id, _ := listOf(s)
	l := &list{rows: rows, since: r.index, size: listSize(rows)}
	if r.g == nil || l.size > r.c.MaxListSize() || !r.c.admits(l.size) {
		return
	}
	defer r.c.evict()
	r.g.mu.Lock()
	defer r.g.mu.Unlock()
	if !r.mayAdd(s.From) {
		return
	}
	if r.g.lists == nil {
		r.g.lists, r.g.wide = map[listID]*list{}, map[uint32]listID{}
	}
	r.c.dropList(r.g, id)
	if id.more > 0 {
		if other, ok := r.g.wide[id.table]; ok {
			r.c.dropList(r.g, other)
		}
		r.g.wide[id.table] = id
	}
	r.g.lists[id] = l
	r.c.grow(r.g, l.size)
}
